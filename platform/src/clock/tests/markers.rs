//! Tests of the disruption marker. A file imitates the `VMClock`.

use midge::clockbound::VM_CLOCK_SEQUENCE_OFFSET;

use super::*;

fn only_of_device(marker: Option<u64>) -> Markers {
    Markers { of_device: marker, of_segment: None }
}

#[test]
fn changed_marker_means_disrupted() {
    let folder = Folder::new("marker");
    let (path, device) = (folder.path("shm"), folder.path("vmclock0"));
    let paths = [name(&path)];
    let writer = Writer::start(&path, Layout::V3);
    let mut segment = fresh(Layout::V3, Now::read(), MINUTE_NS);
    segment.disruption_support = true;
    segment.disruption_marker = 5;
    writer.update(&segment);
    let mut clock = Clock::new(&paths, name(&device));
    let because = |cause| Trouble { path: name(&device), is_vm_clock: true, cause };
    assert_eq!(clock.read(), Err(because(MISSING)));
    fs::write(&device, &vm_clock(5)[..103]).expect("the file can be written");
    assert_eq!(clock.read(), Err(because(Cause::Segment(SegmentError::Short))));
    fs::write(&device, vm_clock(5)).expect("the file can be written");
    let mut status = || clock.read().map(|read| read.status);
    // The device has a sequence number at byte 12, and its marker at byte 16. The sequence number is odd while the
    // hypervisor writes.
    assert_eq!(status(), Ok(ClockStatus::Synchronized));
    patch(&device, 12, &1_u32.to_le_bytes());
    assert_eq!(status(), Err(because(Cause::Segment(SegmentError::Busy))));
    patch(&device, 16, &6_u64.to_le_bytes());
    patch(&device, 12, &2_u32.to_le_bytes());
    assert_eq!(status(), Ok(ClockStatus::Disrupted));
    segment.disruption_marker = 6;
    writer.update(&segment);
    assert_eq!(status(), Ok(ClockStatus::Synchronized));
    let short = Err(because(Cause::Segment(SegmentError::Short)));
    resize(&device, 0);
    assert_eq!(status(), short);
    // Some hypervisors never change the sequence number. The reader still has to notice a new marker.
    fs::write(&device, vm_clock(6)).expect("the file can be written");
    assert_eq!(status(), Ok(ClockStatus::Synchronized));
    for marker in [7_u64, 6 | 1 << 32] {
        patch(&device, 16, &marker.to_le_bytes());
        assert_eq!(status(), Ok(ClockStatus::Disrupted));
        patch(&device, 16, &6_u64.to_le_bytes());
        assert_eq!(status(), Ok(ClockStatus::Synchronized));
    }
    resize(&device, 0);
    assert_eq!(status(), short);
    segment.disruption_support = false;
    writer.update(&segment);
    assert_eq!(status(), Ok(ClockStatus::Synchronized));
}

/// If a file is truncated, its mapped page reads as zeros. The reader must not take them for the marker 0.
#[test]
fn truncated_device_is_an_error_even_with_marker_zero() {
    let folder = Folder::new("zero");
    let (path, device) = (folder.path("shm"), folder.path("vmclock0"));
    let paths = [name(&path)];
    let mut segment = fresh(Layout::V3, Now::read(), MINUTE_NS);
    segment.disruption_support = true;
    Writer::start(&path, Layout::V3).update(&segment);
    fs::write(&device, vm_clock(0)).expect("the file can be written");
    let mut clock = Clock::new(&paths, name(&device));
    clock.read().expect("both files exist");
    resize(&device, 0);
    clock.read().expect_err("the marker is gone");
}

#[test]
fn vm_clock_that_appears_later_is_found_without_a_segment() {
    let folder = Folder::new("late-device");
    let device = folder.path("vmclock0");
    let mut clock = Clock::new(&[], name(&device));
    assert_eq!(clock.read_markers(), only_of_device(None));
    fs::write(&device, vm_clock(5)).expect("the file can be written");
    clock.vm_clock.renewed_ns -= LOOK_AGAIN_NS;
    assert_eq!(clock.read_markers(), only_of_device(Some(5)));
}

#[test]
fn reader_waits_for_the_marker_that_the_hypervisor_is_writing() {
    let folder = Folder::new("short-write");
    let device = folder.path("vmclock0");
    let set_sequence =
        |sequence: u32| patch(&device, VM_CLOCK_SEQUENCE_OFFSET, &sequence.to_le_bytes());
    fs::write(&device, vm_clock(5)).expect("the file can be written");
    let mut clock = Clock::new(&[], name(&device));
    // The result must not depend on how soon the writer runs.
    clock.vm_clock.longest_write_ns = MINUTE_NS;
    set_sequence(1);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(20));
            set_sequence(2);
        });
        assert_eq!(clock.read_markers(), only_of_device(Some(5)));
        assert!(!clock.is_vm_clock_stuck());
    });
}

#[test]
fn marker_stays_readable_while_the_device_cannot_be_opened_again() {
    let folder = Folder::new("kept-mapping");
    let (device, moved) = (folder.path("vmclock0"), folder.path("moved"));
    fs::write(&device, vm_clock(5)).expect("the file can be written");
    let mut clock = Clock::new(&[], name(&device));
    assert_eq!(clock.read_markers(), only_of_device(Some(5)));
    fs::rename(&device, &moved).expect("the file can be moved");
    clock.read().expect_err("the reader looks for a segment in vain");
    patch(&moved, 0, &vm_clock(6));
    assert_eq!(clock.read_markers(), only_of_device(Some(6)));
}
