//! Where the keys of a node come from, and the rule that it does not start without one.

use core::fmt;

use midge::Node;
use midge::seal::{Keyring, Sealing};

use super::file::{self, KeyFileError};
use super::session::new_session;

/// The variable that has the keys themselves. It has no option, because all users can read a command line.
pub(crate) const KEY_VARIABLE: &str = "MIDGE_KEY";

/// The values of `--seal`.
pub(crate) const SEAL_CHOICES: [(&str, Option<Sealing>); 3] =
    [("require", Some(Sealing::Require)), ("accept", Some(Sealing::Accept)), ("off", None)];

pub(crate) const NO_SEAL_CHOICE: &str = "none of require, accept or off";

/// How datagrams are sealed.
pub(crate) struct KeySettings {
    pub(crate) file: Option<&'static str>,
    /// The keys of [`KEY_VARIABLE`], or those that a program has given.
    given: Option<Keyring>,
    /// `None`: `--seal off`.
    pub(crate) sealing: Option<Sealing>,
}

/// How the user of one form of midge gives a key, in the words of an error.
#[derive(Debug)]
pub(crate) struct KeyWords {
    /// What takes the key itself.
    pub(crate) key: &'static str,
    /// What starts the node with the file `midge.key`.
    pub(crate) start: &'static str,
}

/// Why the settings give a node no key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyError(&'static KeyWords, Fault);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Missing,
    Twice,
    Unused,
    Text(KeyFileError),
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KeyWords { key, start } = self.0;
        match self.1 {
            Fault::Missing => write!(
                f,
                "no key, so anybody could join. Make one, once for all nodes: `(umask 077; midge keygen \
                 >midge.key)`. Start each node with it: `{start}`. {key} takes a key, too; --seal off runs \
                 without one"
            ),
            Fault::Twice => write!(f, "--key-file, {key}: give only one of them"),
            Fault::Unused => {
                write!(f, "--seal off: remove it, or give neither --key-file nor {key}")
            }
            Fault::Text(error) => write!(f, "{key}: {}", file::Trouble("midge.key", error)),
        }
    }
}

impl KeySettings {
    pub(crate) const DEFAULT: Self =
        Self { file: None, given: None, sealing: Some(Sealing::Require) };

    /// Takes the keys of `text`, which is written like a key file. Then checks that the node has keys from one source,
    /// or that sealing is off and it has none.
    ///
    /// # Errors
    /// The node must not start.
    pub(crate) fn complete(
        &mut self,
        text: Option<&[u8]>,
        words: &'static KeyWords,
    ) -> Result<(), KeyError> {
        let fault = match (self.sealing, self.file, text) {
            (Some(_), Some(_), None) | (None, None, None) => return Ok(()),
            (Some(_), None, Some(text)) => match file::parse(text) {
                Ok(keyring) => {
                    self.given = Some(keyring);
                    return Ok(());
                }
                Err(error) => Fault::Text(error),
            },
            (Some(_), None, None) => Fault::Missing,
            (Some(_), Some(_), Some(_)) => Fault::Twice,
            (None, ..) => Fault::Unused,
        };
        Err(KeyError(words, fault))
    }

    pub(crate) const fn is_on(&self) -> bool {
        self.sealing.is_some()
    }

    /// Gives the keys to the node, unless sealing is off.
    ///
    /// # Errors
    /// The file cannot be used, or the system gives no random numbers.
    pub(crate) fn load<const N: usize>(&self, node: &mut Node<N>) -> Result<(), KeyFileError> {
        let Some(sealing) = self.sealing else { return Ok(()) };
        let keyring = match &self.given {
            Some(keyring) => keyring.clone(),
            None => file::keyring(&file::read_own_keys(self.path())?)?,
        };
        node.set_keys(keyring, sealing, new_session()?);
        Ok(())
    }

    /// The path of the key file; empty if there is none.
    pub(crate) fn path(&self) -> &'static str {
        self.file.unwrap_or_default()
    }
}
