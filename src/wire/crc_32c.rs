//! CRC-32C (RFC 3720 appendix B.4). It detects up to 5 wrong bits in at most 655 bytes, and up to 3 in longer data.

/// The polynomial 0x1EDC6F41, reflected.
const POLYNOMIAL: u32 = 0x82F6_3B78;

/// The remainder of each byte value after division by the polynomial. The table has 1 kB. With a smaller one, each byte
/// of a datagram would take more instructions. It is a reference, because an unoptimised build copies a constant array
/// at each use.
const TABLE: &[u32; 256] = &table();

const fn table() -> [u32; 256] {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = byte as u32;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
            bit += 1;
        }
        table[byte] = crc;
        byte += 1;
    }
    table
}

/// Returns the CRC-32C of some bytes.
#[must_use]
pub fn crc_32c(bytes: &[u8]) -> u32 {
    let mut crc = Crc32c::NEW;
    crc.update(bytes);
    crc.value()
}

/// A CRC-32C that is computed in several steps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crc32c(u32);

impl Crc32c {
    /// The first value of a field, until its owner starts a CRC. All bytes of [`Swim::EMPTY`](crate::Swim::EMPTY) have
    /// to be zero, also those of this field.
    pub(super) const ZERO: Self = Self(0);
    /// The CRC before the first byte.
    pub(super) const NEW: Self = Self(u32::MAX);

    #[inline(never)]
    pub(super) fn update(&mut self, bytes: &[u8]) {
        // One XOR for four bytes takes fewer instructions than one for each byte.
        let (words, rest) = bytes.as_chunks::<4>();
        let add_word =
            |crc, word: &[u8; 4]| divide(divide(divide(divide(crc ^ u32::from_le_bytes(*word)))));
        let crc = words.iter().fold(self.0, add_word);
        self.0 = rest.iter().fold(crc, |crc, byte| divide(crc ^ u32::from(*byte)));
    }

    pub(super) const fn value(&self) -> u32 {
        !self.0
    }
}

/// Continues the division by the polynomial with the next 8 bits, which are the lowest byte of `crc`.
#[inline]
fn divide(crc: u32) -> u32 {
    let [low, ..] = crc.to_le_bytes();
    (crc >> 8) ^ TABLE[usize::from(low)]
}
