//! Prints any serde value as text or as JSON.
//!
//! In text, a field is its name and its value, and each item of an outer list has a line of its own. Fields that are
//! `None` or `false` are left out. The fields of a value whose name is empty stand among those around it.

use std::fmt::{self, Display, Write};

use serde::Serialize;
use serde::ser::{self, Impossible, Serializer};

use crate::sys::text::Quoted;

/// The name of a list that has no other.
const ROWS: &str = "rows";

/// Printing cannot fail, so the derived code needs no check after each field.
#[derive(Debug)]
enum Error {}

type Result<T = ()> = std::result::Result<T, Error>;

impl ser::Error for Error {
    fn custom<T: Display>(_: T) -> Self {
        unreachable!("no type of a datagram has errors of its own")
    }
}

impl std::error::Error for Error {}

impl Display for Error {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

/// Returns a struct as lines of text, or as one line of JSON.
pub(super) fn print(value: &impl Serialize, is_json: bool) -> String {
    let text = String::from(if is_json { "{" } else { "" });
    let mut printer =
        Printer { text, is_json, name: Some(""), separator: "", brackets: 0, indent: 0 };
    let Ok(()) = value.serialize(&mut printer);
    printer.text + if is_json { "}\n" } else { "\n" }
}

struct Printer {
    text: String,
    is_json: bool,
    /// The name of the next value; `None` for an item between brackets.
    name: Option<&'static str>,
    /// What stands before the next value.
    separator: &'static str,
    /// How many brackets and braces are open.
    brackets: usize,
    /// How many lists with an item in each line are open.
    indent: usize,
}

impl Printer {
    /// Writes what stands before a value. It gets the name `unnamed` if its own one is empty.
    fn begin(&mut self, unnamed: &str) {
        self.text += self.separator;
        if self.separator == "\n" {
            (0..self.indent).for_each(|_| self.text += "  ");
        }
        self.separator = if self.is_json { "," } else { ", " };
        if let Some(name) = self.name {
            let (before, after) = if self.is_json { ("\"", "\":") } else { ("", " ") };
            self.text.extend([before, if name.is_empty() { unnamed } else { name }, after]);
        }
    }

    /// Writes a value without quotes.
    fn plain(&mut self, value: &dyn Display) -> Result {
        self.begin("value");
        let _ = write!(self.text, "{value}");
        Ok(())
    }

    /// Writes a text that midge itself has chosen, and that JSON need not escape.
    fn word(&mut self, value: &dyn Display) -> Result {
        let quote = if self.is_json { "\"" } else { "" };
        self.plain(&format_args!("{quote}{value}{quote}"))
    }

    fn open(&mut self, kind: Kind) -> Group<'_> {
        self.begin(ROWS);
        self.text += if kind == Kind::Braces { "{" } else { "[" };
        self.separator = "";
        self.brackets += 1;
        Group { printer: self, kind }
    }

    fn open_struct(&mut self) -> Group<'_> {
        if self.name == Some("") {
            Group { printer: self, kind: Kind::Inline }
        } else {
            self.open(Kind::Braces)
        }
    }

    fn open_variant(&mut self, variant: &'static str) -> Result<Group<'_>> {
        let group = self.open_struct();
        group.printer.name = Some("what");
        group.printer.word(&variant)?;
        Ok(group)
    }

    fn open_list(&mut self) -> Group<'_> {
        if self.is_json || self.brackets > 0 {
            return self.open(Kind::Brackets);
        }
        if !matches!(self.name, Some("" | ROWS | "sections")) {
            self.begin(ROWS);
        }
        self.indent += 1;
        Group { printer: self, kind: Kind::Lines }
    }
}

/// An open struct or list.
struct Group<'a> {
    printer: &'a mut Printer,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// A struct whose fields stand among those around it.
    Inline,
    Braces,
    Brackets,
    /// A list with an item in each line.
    Lines,
}

impl Group<'_> {
    #[inline(never)]
    fn field(&mut self, name: &'static str, value: &(impl Serialize + ?Sized)) -> Result {
        self.printer.name = Some(name);
        value.serialize(&mut *self.printer)
    }

    fn item(&mut self, value: &(impl Serialize + ?Sized)) -> Result {
        self.printer.name = None;
        if self.kind == Kind::Lines {
            (self.printer.name, self.printer.separator) = (Some(""), "\n");
        }
        value.serialize(&mut *self.printer)
    }

    #[inline(never)]
    fn close(self) -> Result {
        let printer = self.printer;
        match self.kind {
            Kind::Inline => {}
            Kind::Lines => (printer.indent, printer.separator) = (printer.indent - 1, "\n"),
            Kind::Braces | Kind::Brackets => {
                printer.text += if self.kind == Kind::Braces { "}" } else { "]" };
                printer.separator = if printer.is_json { "," } else { ", " };
                printer.brackets -= 1;
            }
        }
        Ok(())
    }
}

macro_rules! numbers {
    ($($method:ident: $narrow:ty as $wide:ty),*) => {$(
        fn $method(self, number: $narrow) -> Result {
            self.plain(&<$wide>::from(number))
        }
    )*};
}

impl<'a> Serializer for &'a mut Printer {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Group<'a>;
    type SerializeTuple = Group<'a>;
    type SerializeTupleStruct = Group<'a>;
    type SerializeTupleVariant = Group<'a>;
    type SerializeMap = Impossible<(), Error>;
    type SerializeStruct = Group<'a>;
    type SerializeStructVariant = Group<'a>;

    numbers!(serialize_u8: u8 as u64, serialize_u16: u16 as u64, serialize_u32: u32 as u64, serialize_u64: u64 as u64);
    numbers!(serialize_i8: i8 as i64, serialize_i16: i16 as i64, serialize_i32: i32 as i64, serialize_i64: i64 as i64);

    fn serialize_bool(self, is_set: bool) -> Result {
        let yes = if self.is_json { "true" } else { "yes" };
        if is_set { self.plain(&yes) } else { Ok(()) }
    }

    /// Another node may have chosen the text. Quotes keep it from imitating other fields.
    fn serialize_str(self, text: &str) -> Result {
        if !self.is_json && !text.is_empty() {
            return self.plain(&Quoted(text));
        }
        self.plain(&"\"")?;
        for c in text.chars() {
            match c {
                '"' | '\\' | ..' ' => {
                    write!(self.text, "\\u{:04x}", u32::from(c)).unwrap_or_default()
                }
                _ => self.text.push(c),
            }
        }
        self.text += "\"";
        Ok(())
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result {
        self.word(&value)
    }

    fn serialize_char(self, c: char) -> Result {
        self.serialize_str(c.encode_utf8(&mut [0; 4]))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        self.word(&format_args!("{:x}", base16ct::HexDisplay(bytes)))
    }

    fn serialize_none(self) -> Result {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Result {
        Ok(())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Result {
        self.word(&variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result {
        let mut group = self.open_variant(variant)?;
        group.field("", value)?;
        group.close()
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Group<'a>> {
        Ok(self.open_list())
    }

    fn serialize_tuple(self, _: usize) -> Result<Group<'a>> {
        Ok(self.open(Kind::Brackets))
    }

    fn serialize_tuple_struct(self, _: &str, len: usize) -> Result<Group<'a>> {
        self.serialize_tuple(len)
    }

    fn serialize_tuple_variant(
        self,
        _: &str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Group<'a>> {
        self.open_variant(variant)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Group<'a>> {
        Ok(self.open_struct())
    }

    fn serialize_struct_variant(
        self,
        _: &str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Group<'a>> {
        self.open_variant(variant)
    }

    fn serialize_f32(self, _: f32) -> Result {
        unreachable!("no datagram has such a value")
    }

    fn serialize_f64(self, _: f64) -> Result {
        unreachable!("no datagram has such a value")
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self::SerializeMap> {
        unreachable!("no datagram has such a value")
    }
}

/// serde has a trait for each kind of group.
macro_rules! group {
    ($trait:ident, $method:ident($($name:ident)?) => $add:ident($($argument:tt)?)) => {
        impl ser::$trait for Group<'_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                self.$add($($argument,)? value)
            }

            fn end(self) -> Result {
                self.close()
            }
        }
    };
}

group!(SerializeSeq, serialize_element() => item());
group!(SerializeTuple, serialize_element() => item());
group!(SerializeTupleStruct, serialize_field() => item());
group!(SerializeTupleVariant, serialize_field() => field(""));
group!(SerializeStruct, serialize_field(name) => field(name));
group!(SerializeStructVariant, serialize_field(name) => field(name));
