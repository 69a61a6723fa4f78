//! The file of this program, as the kernel has mapped it.

use std::{ptr, slice};

use nix::libc::{self, AT_PAGESZ, AT_PHDR, AT_PHNUM, PT_GNU_RELRO, getauxval};

#[cfg(target_pointer_width = "32")]
type Segment = libc::Elf32_Phdr;
#[cfg(target_pointer_width = "64")]
type Segment = libc::Elf64_Phdr;

unsafe extern "C" {
    /// The linker puts this symbol at the first byte of the file.
    safe static __ehdr_start: u8;
}

fn segments() -> &'static [Segment] {
    // SAFETY: the kernel tells where the table of segments is. It stays mapped, and never changes.
    unsafe {
        let first = ptr::with_exposed_provenance(getauxval(AT_PHDR) as usize);
        slice::from_raw_parts(first, getauxval(AT_PHNUM) as usize)
    }
}

/// An address in memory minus this number is the same address in the symbol file.
pub(crate) fn base() -> usize {
    let first = segments().iter().find(|segment| segment.p_type == libc::PT_LOAD);
    (&raw const __ehdr_start).addr() - first.map_or(0, |segment| segment.p_vaddr as usize)
}

/// Makes the constants that contain addresses read-only (RELRO). That is the job of the dynamic linker, and musl does
/// not do it for a static program.
pub(crate) fn protect_constants() {
    let Some(constants) = segments().iter().find(|segment| segment.p_type == PT_GNU_RELRO) else {
        return;
    };
    let start = base() + constants.p_vaddr as usize;
    // SAFETY: the linker ends the segment at the end of a page, and puts no variable before it. Nothing writes there
    // after the start.
    unsafe {
        let page = !(getauxval(AT_PAGESZ) as usize - 1);
        let (start, end) = (start & page, (start + constants.p_memsz as usize) & page);
        libc::mprotect(ptr::with_exposed_provenance_mut(start), end - start, libc::PROT_READ);
    }
}
