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
    crc_32c_of_parts(&[bytes])
}

/// The CRC-32C of these bytes, one part after the other.
pub(super) fn crc_32c_of_parts(parts: &[&[u8]]) -> u32 {
    let mut crc = u32::MAX;
    for part in parts {
        for byte in *part {
            crc = crc >> 8 ^ TABLE[usize::from(crc as u8 ^ byte)];
        }
    }
    !crc
}
