//! Reads a key file: one key a line, in base64 or hexadecimal. `#` begins a comment.

use core::fmt;

use base64ct::{Base64Unpadded, Encoding};
use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Key, Keyring, XChaCha20Poly1305};
use nix::errno::Errno;
use nix::libc;
use nix::sys::stat::fstat;
use nix::unistd::geteuid;
use zeroize::Zeroizing;

use crate::sys::files::{open_file, read_bytes};
use crate::sys::lines::each_line;
use crate::sys::os::Reason;

/// The size of the longest key file. Four keys need less than 300 bytes, and the rest is for comments.
const FILE_BYTES: usize = 8_192;

const KEY_BYTES: usize = 32;

/// Why a key file cannot be used. The error never contains a part of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFileError {
    /// The system refuses to open or read it.
    System(Errno),
    /// It is a directory, a device or the like.
    NotAFile,
    /// Other users may read or write it. The value is the mode that it should have.
    Exposed(&'static str),
    /// It belongs to another user than root and that of the agent.
    Foreign,
    /// It is longer than [`FILE_BYTES`].
    Long,
    /// It has no key.
    Empty,
    /// The line with this number is no key.
    Line(u32),
    /// It has more keys than a node can have.
    Full,
}

/// A key file, and what is wrong with it.
pub(crate) struct Trouble<'p>(pub(crate) &'p str, pub(crate) KeyFileError);

impl fmt::Display for Trouble<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(path, error) = self;
        match error {
            KeyFileError::System(Errno::EACCES) => {
                f.write_str("Permission denied: give the file to the user of the agent, or to root and the agent's group with mode 640")
            }
            KeyFileError::System(error) => write!(f, "{}", Reason(*error)),
            KeyFileError::NotAFile => f.write_str("not a regular file"),
            KeyFileError::Exposed(mode) => {
                write!(f, "other users can read or change the keys; run: chmod {mode} {path}")
            }
            KeyFileError::Foreign => f.write_str(
                "another user owns it, and can change the keys; give it to root or to the user of the agent",
            ),
            KeyFileError::Long => write!(f, "longer than {FILE_BYTES} bytes, so it is no key file"),
            KeyFileError::Empty => {
                write!(
                    f,
                    "no key in it; copy the key file of another node, or if no node has a key yet, make one: (umask \
                     077; midge keygen >{path})"
                )
            }
            KeyFileError::Line(line) => write!(
                f,
                "line {line} is no key: a line has 32 bytes in base64 or hexadecimal, as midge keygen prints them"
            ),
            KeyFileError::Full => f.write_str("more than 4 keys; remove those that no node uses"),
        }
    }
}

impl From<Errno> for KeyFileError {
    fn from(error: Errno) -> Self {
        Self::System(error)
    }
}

/// Reads the keys of a file, whoever owns it. These keys only open recorded datagrams.
///
/// # Errors
/// The file cannot be used.
pub(crate) fn read(path: &str) -> Result<Keyring, KeyFileError> {
    keyring(&read_keys(path, None)?)
}

pub(super) type Keys = Vec<[u8; KEY_BYTES], KEYS>;

/// A keyring that seals with the first of these keys.
pub(super) fn keyring(keys: &[[u8; KEY_BYTES]]) -> Result<Keyring, KeyFileError> {
    let (first, others) = keys.split_first().ok_or(KeyFileError::Empty)?;
    let mut keyring = Keyring::new(&XChaCha20Poly1305, Key::new(*first));
    for key in others {
        keyring.add(Key::new(*key)).map_err(|_| KeyFileError::Full)?;
    }
    Ok(keyring)
}

/// Reads the keys that a node will trust.
pub(super) fn read_own_keys(path: &str) -> Result<Keys, KeyFileError> {
    read_keys(path, Some(geteuid().as_raw()))
}

/// With a `user`, the file has to belong to that user or to root.
#[inline(never)]
fn read_keys(path: &str, user: Option<u32>) -> Result<Keys, KeyFileError> {
    let file = open_file(path)?;
    let status = fstat(&file)?;
    if status.st_mode & libc::S_IFMT != libc::S_IFREG {
        return Err(KeyFileError::NotAFile);
    }
    if status.st_uid != 0 && user.is_some_and(|user| user != status.st_uid) {
        return Err(KeyFileError::Foreign);
    }
    // systemd and Kubernetes pass secrets as files of root that a group may read.
    let (others, mode) = if status.st_uid == 0 { (0o027, "640") } else { (0o077, "600") };
    if status.st_mode & others != 0 {
        return Err(KeyFileError::Exposed(mode));
    }
    let mut space = Zeroizing::new([0; FILE_BYTES + 1]);
    let len = read_bytes(&file, &mut *space)?;
    if len > FILE_BYTES { Err(KeyFileError::Long) } else { parse_keys(&space[..len]) }
}

/// Reads the text of a key file.
///
/// # Errors
/// [`KeyFileError::Empty`], [`KeyFileError::Line`] or [`KeyFileError::Full`].
pub fn parse(text: &[u8]) -> Result<Keyring, KeyFileError> {
    keyring(&parse_keys(text)?)
}

fn parse_keys(text: &[u8]) -> Result<Keys, KeyFileError> {
    let (mut keys, mut result) = (Keys::new(), Ok(()));
    each_line(text, &mut |number, line| {
        // A file of environment variables has only one line for all keys.
        for word in line.split(',') {
            result = result.and_then(|()| match parse_key(word.trim_ascii()) {
                None => Err(KeyFileError::Line(number)),
                Some(key) if keys.contains(&key) => Ok(()),
                Some(key) => keys.push(key).map_err(|_| KeyFileError::Full),
            });
        }
    });
    result?;
    if keys.is_empty() { Err(KeyFileError::Empty) } else { Ok(keys) }
}

fn parse_key(text: &str) -> Option<[u8; KEY_BYTES]> {
    let mut key = [0; KEY_BYTES];
    let len = if text.len() == 2 * KEY_BYTES {
        base16ct::mixed::decode(text, &mut key).ok()?.len()
    } else {
        Base64Unpadded::decode(text.strip_suffix('=').unwrap_or(text), &mut key).ok()?.len()
    };
    (len == KEY_BYTES).then_some(key)
}

/// The length of a key as text, with its line end.
pub(crate) const TEXT_BYTES: usize = 45;

/// A key as a line of a key file, in base64.
pub(crate) fn encode(key: &[u8; KEY_BYTES]) -> [u8; TEXT_BYTES] {
    let mut line = [b'='; TEXT_BYTES];
    // The line has room for the digits, the padding and the line end.
    let _ = Base64Unpadded::encode(key, &mut line);
    line[TEXT_BYTES - 1] = b'\n';
    line
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;
    use std::vec::Vec;

    use super::*;

    const HEX: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const BASE64_TEXT: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
    const OTHER: &str = "//////////////////////////////////////////8=";

    /// A key whose bytes all have this value, as a line.
    fn line(byte: u8) -> String {
        String::from_utf8(encode(&[byte; KEY_BYTES]).to_vec()).unwrap()
    }

    fn count(text: &[u8]) -> Result<usize, KeyFileError> {
        parse(text).map(|keyring| keyring.fingerprints().count())
    }

    #[test]
    fn key_is_the_same_in_base64_and_hexadecimal() {
        let bytes = core::array::from_fn(|at| at as u8);
        assert_eq!(encode(&bytes), *format!("{BASE64_TEXT}\n").as_bytes().as_array().unwrap());
        let expected = Key::new(bytes).fingerprint(&XChaCha20Poly1305);
        let unpadded = BASE64_TEXT.trim_end_matches('=');
        for text in [HEX, &HEX.to_uppercase(), BASE64_TEXT, unpadded] {
            assert_eq!(parse(text.as_bytes()).unwrap().in_use(), expected, "{text}");
        }
        assert_eq!(count(format!("{HEX}\n{BASE64_TEXT}\n").as_bytes()), Ok(1));
    }

    #[test]
    fn first_key_seals() {
        let both = parse(format!("# new\n{OTHER} # of May\n\n{HEX}\n").as_bytes()).unwrap();
        assert_eq!(both.in_use(), parse(OTHER.as_bytes()).unwrap().in_use());
        assert_eq!(both.fingerprints().count(), 2);
        let in_one_line = parse(format!("{OTHER}, {HEX}").as_bytes()).unwrap();
        assert!(in_one_line.fingerprints().eq(both.fingerprints()));
    }

    #[test]
    fn key_file_may_come_from_windows() {
        let text = format!("# Schl\u{fc}ssel\r\n\r\n  {HEX}\t \r\n{OTHER}  # x\r\n");
        let text: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(count(&[b"\xff\xfe", &text[..]].concat()), Ok(2));
    }

    #[test]
    fn error_has_the_number_of_the_line_that_is_no_key() {
        let long = format!("{HEX}0");
        let two = format!("{HEX} {HEX}");
        let last_bits = BASE64_TEXT.replace("h8=", "h9=");
        let base64_of_33_bytes = "A".repeat(44);
        for wrong in [
            "x",
            "=",
            &HEX[1..],
            &long,
            &two,
            &last_bits,
            &base64_of_33_bytes,
            &BASE64_TEXT[1..],
            "\u{fc}",
            "\0",
        ] {
            let text = format!("{OTHER}\n#\n{wrong}\n{HEX}\n");
            assert_eq!(count(text.as_bytes()), Err(KeyFileError::Line(3)), "{wrong}");
        }
    }

    #[test]
    fn file_has_one_to_four_keys() {
        for empty in ["", "\n", "\u{feff}", "# none\n \n"] {
            assert_eq!(count(empty.as_bytes()), Err(KeyFileError::Empty), "{empty:?}");
        }
        let four: String = (1..=4).map(line).collect();
        assert_eq!(count(four.as_bytes()), Ok(4));
        assert_eq!(count(format!("{four}{}", line(2)).as_bytes()), Ok(4));
        assert_eq!(count(format!("{four}{}", line(5)).as_bytes()), Err(KeyFileError::Full));
    }

    #[test]
    fn file_that_others_can_read_or_write_is_refused() {
        let directory = std::env::temp_dir().join(format!("midge-keys-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let path = directory.join("key");
        let path = path.to_str().unwrap();
        fs::write(path, HEX).unwrap();
        let is_root = geteuid().is_root();
        let exposed = Some(KeyFileError::Exposed(if is_root { "640" } else { "600" }));
        let of_group = exposed.filter(|_| !is_root);
        let refused = [0o644, 0o604, 0o620, 0o602].map(|mode| (mode, exposed));
        for (mode, error) in
            refused.into_iter().chain([(0o640, of_group), (0o400, None), (0o600, None)])
        {
            fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
            assert_eq!(read(path).err(), error, "{mode:o}");
        }
        if is_root {
            std::os::unix::fs::chown(path, Some(54_321), None).unwrap();
        }
        assert_eq!(read_keys(path, Some(54_322)).err(), Some(KeyFileError::Foreign));
        assert_eq!(read(directory.to_str().unwrap()).err(), Some(KeyFileError::NotAFile));
        fs::write(path, "#".repeat(FILE_BYTES + 1)).unwrap();
        assert_eq!(read(path).err(), Some(KeyFileError::Long));
        fs::write(path, format!("{HEX}{}", " ".repeat(FILE_BYTES - HEX.len()))).unwrap();
        assert!(read(path).is_ok());
        fs::remove_dir_all(&directory).unwrap();
        assert_eq!(read(path).err(), Some(KeyFileError::System(Errno::ENOENT)));
    }
}
