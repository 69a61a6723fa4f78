//! Reads a key file: one key a line, in base64 or hexadecimal. `#` begins a comment.

use core::fmt;
use std::os::fd::AsRawFd;

use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Key, Keyring, XChaCha20Poly1305};
use nix::errno::Errno;
use nix::libc;
use nix::unistd::geteuid;

use crate::sys::files::{Metadata, PATH_BYTES, c_path, open_file, read_all, read_metadata};
use crate::sys::lines::{each_line, wipe};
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
    /// Other users may read or write it. The value is the argument of chmod(1) that mends this.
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

impl KeyFileError {
    pub(crate) fn write(&self, f: &mut fmt::Formatter<'_>, path: &str) -> fmt::Result {
        match self {
            Self::System(Errno::EACCES) => {
                f.write_str("Permission denied: give the file to the user of the agent, or to root and the agent's group with mode 640")
            }
            Self::System(error) => write!(f, "{}", Reason(*error)),
            Self::NotAFile => f.write_str("not a regular file"),
            Self::Exposed(mode) => {
                write!(f, "other users can read or change the keys; run: chmod {mode} {path}")
            }
            Self::Foreign => f.write_str(
                "another user owns it, and can change the keys; give it to root or to the user of the agent",
            ),
            Self::Long => write!(f, "longer than {FILE_BYTES} bytes, so it is no key file"),
            Self::Empty => {
                write!(
                    f,
                    "no key in it; copy the key file of another node, or if no node has a key yet, make one: (umask \
                     077; midge keygen >{path})"
                )
            }
            Self::Line(line) => write!(
                f,
                "line {line} is no key: a line has 32 bytes in base64 or hexadecimal, as midge keygen prints them"
            ),
            Self::Full => f.write_str("more than 4 keys; remove those that no node uses"),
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
    let metadata = read_metadata(file.as_raw_fd(), c"")?;
    if metadata.kind != libc::S_IFREG {
        return Err(KeyFileError::NotAFile);
    }
    if metadata.owner != 0 && user.is_some_and(|user| user != metadata.owner) {
        return Err(KeyFileError::Foreign);
    }
    if metadata.permissions & 0o022 != 0 {
        return Err(KeyFileError::Exposed("go-w"));
    }
    // In a directory that other users cannot enter, they cannot read the file. But if the path is a symbolic link, the
    // file itself may be in another directory.
    let can_others_reach_file = || {
        let is_link = look_at_path(path).is_none_or(|link| link.kind == libc::S_IFLNK);
        let name_at = path.bytes().rposition(|byte| byte == b'/').map_or(0, |slash| slash + 1);
        let directory = look_at_path(if name_at == 0 { "." } else { &path[..name_at] });
        is_link || directory.is_none_or(|directory| chmod_to_hide(&directory).is_some())
    };
    if let Some(mode) = chmod_to_hide(&metadata)
        && can_others_reach_file()
    {
        return Err(KeyFileError::Exposed(mode));
    }
    // If a text fills the whole space, `read_all` drops its last line. The additional byte prevents this.
    let mut space = [0; FILE_BYTES + 1];
    let keys = if metadata.bytes > FILE_BYTES as u64 {
        Err(KeyFileError::Long)
    } else {
        read_all(file, &mut space).map_err(KeyFileError::System).and_then(parse_keys)
    };
    wipe(&mut space);
    keys
}

fn look_at_path(path: &str) -> Option<Metadata> {
    let mut space = [0; PATH_BYTES];
    read_metadata(libc::AT_FDCWD, c_path(path, &mut space).ok()?).ok()
}

/// The argument of chmod(1) that hides a file or a directory from other users; `None` if it is already hidden. If root
/// owns the file, its group may read it, because systemd passes credentials as files of root with the mode 0440.
fn chmod_to_hide(metadata: &Metadata) -> Option<&'static str> {
    let (others, mode) = if metadata.owner == 0 { (0o007, "o=") } else { (0o077, "go=") };
    (metadata.permissions & others != 0).then_some(mode)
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

fn parse_key(line: &str) -> Option<[u8; KEY_BYTES]> {
    match line.as_bytes() {
        [digits @ .., b'='] => decode::<6>(digits),
        digits if digits.len() == 2 * KEY_BYTES => decode::<4>(digits),
        digits => decode::<6>(digits),
    }
}

/// Decodes digits of `BITS` bits each: 4 for hexadecimal, 6 for base64.
fn decode<const BITS: u32>(digits: &[u8]) -> Option<[u8; KEY_BYTES]> {
    if digits.len() != (8 * KEY_BYTES).div_ceil(BITS as usize) {
        return None;
    }
    let mut bytes = [0; KEY_BYTES];
    let mut places = bytes.iter_mut();
    let (mut bits, mut held) = (0_u32, 0);
    for digit in digits {
        let value = if BITS == 4 { hex_digit(*digit) } else { base64_digit(*digit) };
        bits = bits << BITS | value?;
        held += BITS;
        if held >= 8 {
            held -= 8;
            *places.next()? = (bits >> held) as u8;
            bits &= (1 << held) - 1;
        }
    }
    // The last digit of base64 has two spare bits. If they are not 0, the key is mistyped.
    (bits == 0).then_some(bytes)
}

fn hex_digit(digit: u8) -> Option<u32> {
    char::from(digit).to_digit(16)
}

/// The digits of base64 (RFC 4648).
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

fn base64_digit(digit: u8) -> Option<u32> {
    BASE64.iter().position(|known| *known == digit).map(|value| value as u32)
}

/// The length of a key as text, with its line end.
pub(crate) const TEXT_BYTES: usize = 45;

/// A key as a line of a key file, in base64.
pub(crate) fn encode(key: &[u8; KEY_BYTES]) -> [u8; TEXT_BYTES] {
    let mut text = [b'='; TEXT_BYTES];
    for (place, bit) in text.iter_mut().zip((0..8 * KEY_BYTES).step_by(6)) {
        let next_byte = key.get(bit / 8 + 1).copied().unwrap_or_default();
        let two_bytes = u16::from_be_bytes([key[bit / 8], next_byte]);
        *place = BASE64[usize::from(two_bytes >> (10 - bit % 8)) % 64];
    }
    text[TEXT_BYTES - 1] = b'\n';
    text
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, symlink};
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
        let (link, path) = (directory.join("link"), path.to_str().unwrap());
        fs::write(path, HEX).unwrap();
        symlink(path, &link).unwrap();
        let read_with = |directory_mode, file_mode, path| {
            fs::set_permissions(&directory, Permissions::from_mode(directory_mode)).unwrap();
            fs::set_permissions(directory.join("key"), Permissions::from_mode(file_mode)).unwrap();
            read(path).map(|keyring| keyring.fingerprints().count())
        };
        let is_root = nix::unistd::getuid().is_root();
        let exposed = Err(KeyFileError::Exposed(if is_root { "o=" } else { "go=" }));
        assert_eq!(read_with(0o755, 0o600, path), Ok(1));
        assert_eq!(read_with(0o755, 0o400, path), Ok(1));
        assert_eq!(read_with(0o755, 0o640, path), if is_root { Ok(1) } else { exposed });
        for mode in [0o644, 0o604] {
            assert_eq!(read_with(0o755, mode, path), exposed, "{mode:o}");
        }
        for (directory, file) in [(0o755, 0o620), (0o755, 0o602), (0o700, 0o660), (0o700, 0o666)] {
            assert_eq!(read_with(directory, file, path), Err(KeyFileError::Exposed("go-w")));
        }
        assert_eq!(read_with(0o700, 0o644, path), Ok(1));
        assert_eq!(read_with(0o700, 0o644, link.to_str().unwrap()), exposed);
        assert_eq!(read_with(0o700, 0o600, link.to_str().unwrap()), Ok(1));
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
