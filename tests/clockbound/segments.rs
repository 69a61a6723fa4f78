//! Decodes each segment that ClockBound itself has written, and checks all fields.

use midge::clockbound::{ClockStatus, Fraction, Header, Layout, Segment, VmClock};

use super::vectors::{Row, names, read_vector, segment_names, table};

fn nanoseconds(row: &Row, s: &str, ns: &str) -> i64 {
    row.number::<i64>(s) * 1_000_000_000 + row.number::<i64>(ns)
}

/// The segment that this row of `vectors.tsv` describes.
fn expected_segment(row: &Row) -> Segment {
    let support: u8 = row.number("disruption_support");
    Segment {
        layout: match row.text("layout") {
            "V2" => Layout::V2,
            "V3" => Layout::V3,
            other => panic!("{other}"),
        },
        generation: row.number("generation"),
        as_of_ns: nanoseconds(row, "as_of_s", "as_of_ns"),
        void_after_ns: nanoseconds(row, "void_after_s", "void_after_ns"),
        bound_ns: row.number("bound_nsec"),
        max_drift_ppb: row.number("max_drift_ppb"),
        status: match row.number("clock_status") {
            0 => ClockStatus::Unknown,
            1 => ClockStatus::Synchronized,
            2 => ClockStatus::FreeRunning,
            3 => ClockStatus::Disrupted,
            other => panic!("{other}"),
        },
        disruption_support: support == 1,
        disruption_marker: row.number("disruption_marker"),
        as_of_counter: row.number("as_of_tsc"),
        period: Fraction {
            numerator: row.number("period_frac"),
            shift: row.number("period_shift"),
        },
        period_error: Fraction {
            numerator: row.number("period_err_frac"),
            shift: row.number("period_err_shift"),
        },
    }
}

#[test]
fn segments_decode_to_the_fields_in_the_table() {
    let rows = table("vectors.tsv");
    for row in &rows {
        let (name, bytes) = (row.text("file"), read_vector(row.text("file")));
        let header = Header::decode(bytes.first_chunk().expect(name)).expect(name);
        assert_eq!(header.segment_bytes, row.number::<u32>("segsize"), "{name}");
        assert_eq!(header.check_file(bytes.len() as u64), Ok(()), "{name}");
        assert_eq!(Segment::decode(&bytes), Ok(expected_segment(row)), "{name}");
    }
    // One segment has no row in the table: the one with the first layout. The next test checks it.
    assert_eq!(rows.len() + 1, segment_names().len());
}

#[test]
fn segment_with_the_first_layout_is_decoded() {
    let bytes = read_vector("v1_official_writer.bin");
    assert_ne!(bytes[68..72], [0; 4], "padding must not be 0, to test that the decoder ignores it");
    let segment = Segment {
        layout: Layout::V1,
        generation: 4,
        as_of_ns: 1_867_389_885_738,
        void_after_ns: 2_867_000_000_000,
        bound_ns: 6_242,
        max_drift_ppb: 50_000,
        status: ClockStatus::Synchronized,
        disruption_support: false,
        disruption_marker: 0,
        as_of_counter: 0,
        period: Fraction::default(),
        period_error: Fraction::default(),
    };
    assert_eq!(Segment::decode(&bytes), Ok(segment));
}

#[test]
fn disruption_markers_of_vm_clock_and_segment_differ_only_in_mismatch_files() {
    let names = names("", ".vmclock.bin");
    assert_eq!(names.len(), 11);
    for name in names {
        let vm_clock = VmClock::decode(&read_vector(&name)).expect(&name);
        let segment = Segment::decode(&read_vector(&name.replace(".vmclock", ""))).expect(&name);
        let differs = name.contains("mismatch");
        assert_eq!(vm_clock.disruption_marker != segment.disruption_marker, differs, "{name}");
    }
}

#[test]
fn vm_clock_has_a_generation_only_with_the_flag_and_room_for_it() {
    let generation = |size: u32, flags: u64, len: usize| {
        let mut page = [0; 4_096];
        page[4..8].copy_from_slice(&size.to_le_bytes());
        page[24..32].copy_from_slice(&flags.to_le_bytes());
        page[104..112].copy_from_slice(&(u64::MAX - 1).to_le_bytes());
        VmClock::generation(&page[..len])
    };
    assert_eq!(generation(112, 0x100, 112), Some(u64::MAX - 1));
    assert_eq!(generation(4_096, 0x300, 4_096), Some(u64::MAX - 1));
    assert_eq!(generation(112, !0x100, 112), None);
    assert_eq!(generation(111, 0x100, 112), None);
    assert_eq!(generation(112, 0x100, 111), None);
}
