//! Measures a program or firmware: the size of each section, and how many bytes come from each crate.

use std::collections::BTreeMap;
use std::fmt;

use object::{Object, ObjectSection, ObjectSymbol, SectionFlags, SectionKind, elf};

use crate::{Result, crates, map};

/// The report lists the variables that start as zero and have at least this many bytes.
const LISTED_BYTES: u64 = 1_024;

/// What a section contains, and where it takes space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// Code. It takes space in the file of a program, or in the flash memory of a device.
    Code,
    /// Constants, in the same place as the code.
    Constants,
    /// Variables with an initial value other than zero. The value takes space in the same place as the code, and the
    /// variable takes memory.
    Variables,
    /// Variables that start as zero. They take space only in memory.
    Zeros,
    /// What is in the file, but never loaded, such as the names of functions.
    Unloaded,
}

#[derive(Debug)]
struct Section {
    name: String,
    place: Place,
    bytes: u64,
}

/// The bytes of one crate.
#[derive(Clone, Copy, Debug, Default)]
struct Share {
    code_bytes: u64,
    /// Constants, and the initial values of variables.
    constants_bytes: u64,
    zeros_bytes: u64,
}

#[derive(Debug)]
pub(crate) struct Image {
    file_bytes: u64,
    sections: Vec<Section>,
    /// The bytes of each crate.
    shares: BTreeMap<String, Share>,
    /// The size of the code that seals datagrams: it encrypts and authenticates them.
    sealing_bytes: u64,
    /// The size of the code that reads clocks.
    clock_bytes: u64,
    /// The names and sizes of variables that start as zero.
    statics: Vec<(String, u64)>,
    /// Whether this is firmware. Firmware has budgets for flash and RAM. A program has a budget for its file.
    is_firmware: bool,
}

impl Image {
    pub(crate) fn read(path: &str) -> Result<Self> {
        let bytes = std::fs::read(path).map_err(|e| format!("{path}: {e}"))?;
        let file = object::File::parse(&*bytes).map_err(|e| format!("{path}: {e}"))?;
        let sections: Vec<Section> = file
            .sections()
            .filter_map(|section| {
                let name = section.name().ok().filter(|name| !name.is_empty())?.to_string();
                Some(Section { name, place: place(&section), bytes: section.size() })
            })
            .collect();
        let mut image = Self {
            file_bytes: bytes.len() as u64,
            sections,
            shares: BTreeMap::new(),
            sealing_bytes: 0,
            clock_bytes: 0,
            statics: Vec::new(),
            is_firmware: file.architecture() == object::Architecture::Arm,
        };
        match std::fs::read_to_string(format!("{path}.map")) {
            Ok(map) => image.count_by_map(&map).map_err(|e| format!("{path}: {e}"))?,
            Err(_) => image.count_by_symbols(&file),
        }
        if image.shares.is_empty() {
            return Err(format!("{path} has no symbol table, and there is no {path}.map"));
        }
        Ok(image)
    }

    fn count_by_map(&mut self, map: &str) -> Result<()> {
        let pieces = map::pieces(map);
        // If the map belongs to another build, the pieces do not add up to the size of the section.
        for section in self.sections.iter().filter(|s| s.name == ".text") {
            let text = pieces.iter().filter(|piece| piece.output == section.name);
            if text.map(|piece| piece.bytes).sum::<u64>() != section.bytes {
                return Err(
                    "its map is of another build; run `cargo clean -p midge-agent`, then build again"
                        .into(),
                );
            }
        }
        for piece in pieces {
            let owner = match piece.input {
                "*fill*" => "(padding)".to_string(),
                input => crates::of_section(input, piece.object),
            };
            self.add(piece.output, owner, piece.input, piece.bytes);
        }
        Ok(())
    }

    fn count_by_symbols(&mut self, file: &object::File<'_>) {
        for symbol in file.symbols() {
            let section = symbol.section_index().and_then(|at| file.section_by_index(at).ok());
            let Some(section) = section else { continue };
            let (Ok(section), Ok(name)) = (section.name(), symbol.name()) else { continue };
            let owner = crates::of_symbol(name).unwrap_or_else(|| "(no crate)".to_string());
            self.add(section, owner, name, symbol.size());
        }
    }

    fn add(&mut self, section: &str, owner: String, name: &str, bytes: u64) {
        let place = self.sections.iter().find(|s| s.name == section).map(|s| s.place);
        let Some(place) = place.filter(|place| *place != Place::Unloaded) else { return };
        if bytes == 0 {
            return;
        }
        if place == Place::Code && crates::seals(name) {
            self.sealing_bytes += bytes;
        }
        if place == Place::Code && crates::reads_clock(name) {
            self.clock_bytes += bytes;
        }
        let share = self.shares.entry(owner).or_default();
        match place {
            Place::Code => share.code_bytes += bytes,
            Place::Constants | Place::Variables => share.constants_bytes += bytes,
            Place::Zeros => {
                share.zeros_bytes += bytes;
                if let Some(name) = crates::path_of_symbol(name) {
                    self.statics.push((name, bytes));
                }
            }
            Place::Unloaded => {}
        }
    }

    fn bytes_in(&self, places: &[Place]) -> u64 {
        self.sections.iter().filter(|s| places.contains(&s.place)).map(|s| s.bytes).sum()
    }

    /// The size of all variables.
    fn static_bytes(&self) -> u64 {
        self.bytes_in(&[Place::Variables, Place::Zeros])
    }

    /// The values that have a budget.
    pub(crate) fn values(&self, name: &str) -> Vec<(String, u64)> {
        if self.is_firmware {
            let flash = self.bytes_in(&[Place::Code, Place::Constants, Place::Variables]);
            // The compiler inlines functions of `midge` into `firmware`. So `{name}.midge` is the code of both.
            let own = ["midge", "firmware"].iter().filter_map(|owner| self.shares.get(*owner));
            vec![
                (format!("{name}.flash"), flash),
                (format!("{name}.midge"), own.map(|share| share.code_bytes).sum()),
                (format!("{name}.ram"), self.static_bytes()),
                (format!("{name}.sealing"), self.sealing_bytes),
            ]
        } else {
            vec![
                (format!("{name}.file"), self.file_bytes),
                (format!("{name}.sealing"), self.sealing_bytes),
                (format!("{name}.clock"), self.clock_bytes),
            ]
        }
    }
}

fn place<'a>(section: &impl ObjectSection<'a>) -> Place {
    let SectionFlags::Elf { sh_flags, .. } = section.flags() else { return Place::Unloaded };
    let has = |flag| sh_flags.contains(flag);
    let zeros =
        matches!(section.kind(), SectionKind::UninitializedData | SectionKind::UninitializedTls);
    if !has(elf::SHF_ALLOC) {
        Place::Unloaded
    } else if zeros {
        Place::Zeros
    } else if has(elf::SHF_EXECINSTR) {
        Place::Code
    } else if has(elf::SHF_WRITE) {
        Place::Variables
    } else {
        Place::Constants
    }
}

impl fmt::Display for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_firmware {
            writeln!(f, "  the file has {} bytes", self.file_bytes)?;
        }
        writeln!(f, "  {:<20} {:>9}", "section", "bytes")?;
        for section in self.sections.iter().filter(|s| s.bytes > 0) {
            let note = match section.place {
                Place::Zeros => "  zeros, in memory only",
                Place::Unloaded => "  not loaded",
                _ => "",
            };
            writeln!(f, "  {:<20} {:>9}{note}", section.name, section.bytes)?;
        }
        writeln!(f, "  {:<20} {:>9} {:>9} {:>9}", "crate", "code", "constants", "zeros")?;
        let mut shares: Vec<_> = self.shares.iter().collect();
        shares.sort_by_key(|(_, s)| {
            std::cmp::Reverse((s.code_bytes + s.constants_bytes, s.zeros_bytes))
        });
        for (name, share) in shares {
            let Share { code_bytes, constants_bytes, zeros_bytes } = share;
            writeln!(f, "  {name:<20} {code_bytes:>9} {constants_bytes:>9} {zeros_bytes:>9}")?;
        }
        writeln!(f, "  {:<40} {:>9}", "variable that starts as zero", "bytes")?;
        for (name, bytes) in self.statics.iter().filter(|(_, bytes)| *bytes >= LISTED_BYTES) {
            writeln!(f, "  {name:<40} {bytes:>9}")?;
        }
        Ok(())
    }
}
