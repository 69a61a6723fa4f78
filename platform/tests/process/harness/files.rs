//! Makes directories, programs and key files for a test.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use super::{midge, stderr, stdout};

/// Makes an executable file with this content. Linux executes no file that a process has open for writing. If this
/// process wrote the file, a child that another test starts could inherit the open file. So a shell writes it.
pub(crate) fn write_program(path: &Path, content: impl AsRef<[u8]>) {
    let mut command = Command::new("sh");
    command.args(["-c", "cat >\"$0\" && chmod 755 \"$0\""]).arg(path).stdin(Stdio::piped());
    let mut writer = command.spawn().expect("a shell");
    let mut input = writer.stdin.take().expect("its input");
    input.write_all(content.as_ref()).expect("the shell reads");
    drop(input);
    assert!(writer.wait().is_ok_and(|status| status.success()), "{}", path.display());
}

/// A new key, as a line of a key file.
pub(crate) fn new_key() -> String {
    let output = midge(&["keygen"]);
    assert!(output.status.success(), "{}", stderr(&output));
    stdout(&output)
}

/// Makes a key file that nobody else can read.
pub(crate) fn new_key_file(path: &Path) {
    add_key(path, &new_key());
}

/// Adds a line to a key file.
pub(crate) fn add_key(path: &Path, key: &str) {
    let mut options = OpenOptions::new();
    let mut file = options.create(true).append(true).mode(0o600).open(path).expect("a file");
    file.write_all(key.as_bytes()).expect("a disk with room");
}

/// Writes a file that a running agent or its command may read at any moment. `fs::write` first empties the file, and an
/// empty file can have a meaning of its own, such as a missing claim.
pub(crate) fn replace_file(path: impl AsRef<Path>, content: impl AsRef<[u8]>) {
    let draft = path.as_ref().with_extension("draft");
    fs::write(&draft, content).expect("a disk with room");
    fs::rename(draft, path).expect("the draft exists");
}

/// A directory that is removed when dropped.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("midge-{}-{number}", std::process::id()));
        // A test run that was killed may have left a directory with this name.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir(&path).expect("a new directory");
        Self(path)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
