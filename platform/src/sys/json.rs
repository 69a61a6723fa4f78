//! JSON without a heap, and the values that answers and events consist of.
//!
//! Each value has two forms: `Serialize` writes it exactly, and `Display` writes it for people.

use core::fmt::{self, Display};

use serde::ser::{SerializeMap as _, SerializeSeq as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json_core::str::{EscapedStr, EscapedStringFragment};

use super::text::printable;

/// Reads one JSON value. `None` if it is malformed, or lacks a field.
pub(crate) fn read<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Option<T> {
    serde_json_core::from_slice(json).ok().map(|(value, _)| value)
}

/// A string or `null`. It may come from another host, so for people, each character that could control a terminal is
/// `?`. `null` is `-`, and a width as in `{:20}` adds spaces.
#[derive(Clone, Copy, Default)]
pub(crate) enum Text<'a> {
    #[default]
    Null,
    Of(&'a dyn Display),
    /// As [`read`] has found it, with its escapes.
    Escaped(&'a str),
}

impl<'a> Text<'a> {
    pub(crate) fn maybe(value: Option<&'a impl Display>) -> Self {
        value.map_or(Self::Null, |value| Self::Of(value))
    }

    /// `null` for the empty text.
    pub(crate) fn unless_empty(text: &'a &str) -> Self {
        if text.is_empty() { Self::Null } else { Self::Of(text) }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    fn write(&self, out: &mut dyn fmt::Write) -> fmt::Result {
        match self {
            Self::Null => out.write_str("-"),
            Self::Of(value) => write!(out, "{value}"),
            Self::Escaped(text) => EscapedStr(text).fragments().try_for_each(|part| match part {
                Ok(EscapedStringFragment::NotEscaped(text)) => out.write_str(text),
                Ok(EscapedStringFragment::Escaped(c)) => out.write_char(c),
                Err(_) => out.write_str("?"),
            }),
        }
    }
}

impl Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        struct Column<'a, 'f> {
            f: &'a mut fmt::Formatter<'f>,
            characters: usize,
        }
        impl fmt::Write for Column<'_, '_> {
            fn write_str(&mut self, text: &str) -> fmt::Result {
                let mut result = Ok(());
                printable(text, &mut |character| {
                    self.characters += 1;
                    result = result.and_then(|()| self.f.write_str(character));
                });
                result
            }
        }
        let mut column = Column { f, characters: 0 };
        self.write(&mut column)?;
        (column.characters..f.width().unwrap_or(0)).try_for_each(|_| f.write_str(" "))
    }
}

impl Serialize for Text<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.is_null() {
            return serializer.serialize_none();
        }
        serializer.collect_str(&fmt::from_fn(|f| self.write(f)))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.map_or(Self::Null, Self::Escaped))
    }
}

/// An array of strings. The function passes each of them to its argument.
#[derive(Clone, Copy)]
pub(crate) struct Texts<'a>(pub(crate) &'a dyn Fn(&mut TakeText<'_>));

pub(crate) type TakeText<'a> = dyn FnMut(&dyn Display) + 'a;

impl Default for Texts<'_> {
    fn default() -> Self {
        Self(&|_| {})
    }
}

impl Display for Texts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut result, mut comma) = (Ok(()), "");
        self.0(&mut |text| {
            result = result.and_then(|()| write!(f, "{comma}{}", Text::Of(text)));
            comma = ", ";
        });
        if comma.is_empty() { f.write_str("-") } else { result }
    }
}

impl Serialize for Texts<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (mut array, mut result) = (serializer.serialize_seq(None)?, Ok(()));
        self.0(&mut |text| {
            if result.is_ok() {
                result = array.serialize_element(&Text::Of(text));
            }
        });
        result?;
        array.end()
    }
}

/// The id of a node or of a cluster, as 16 hexadecimal digits. 0 is `null`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Id(pub(crate) u64);

impl Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { f.write_str("-") } else { write!(f, "{:016x}", self.0) }
    }
}

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Text::maybe((self.0 != 0).then_some(self)).serialize(serializer)
    }
}

/// Tags, `key=value` separated by commas, as an object.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tags<'a>(pub(crate) &'a str);

impl Serialize for Tags<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        for (key, value) in self.0.split(',').filter_map(|tag| tag.split_once('=')) {
            object.serialize_entry(key, &Text::Of(&value))?;
        }
        object.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_exact_in_json_and_harmless_for_people() {
        let (text, mut space) = ("\"ü\\\n\u{1b}", [0; 64]);
        let len = serde_json_core::to_slice(&Text::Of(&text), &mut space).unwrap();
        assert_eq!(serde_json::from_slice::<String>(&space[..len]).unwrap(), text);
        let read_back: Text<'_> = read(&space[..len]).unwrap();
        assert_eq!(format!("{read_back:7}|{:2}|", Text::Null), "\"ü\\??  |- |");
        assert!(read::<Text<'_>>(b"null").unwrap().is_null());
    }
}
