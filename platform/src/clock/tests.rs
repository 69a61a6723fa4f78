//! Tests of the clock reader. A writer imitates the ClockBound daemon, including its faults.

mod markers;
#[allow(dead_code, unreachable_pub, reason = "other tests use other parts of it")]
#[path = "../../tests/clockbound/writer.rs"]
pub(crate) mod writer;

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use midge::clockbound::{ClockStatus, Layout, SegmentError};

use super::*;
use writer::{Folder, Now, Writer, encode, fresh, patch, resize, vm_clock};

const LAYOUTS: [Layout; 3] = [Layout::V1, Layout::V2, Layout::V3];
const MINUTE_NS: i64 = 60_000_000_000;

fn name(path: &Path) -> &str {
    path.to_str().expect("paths of tests are UTF-8")
}

fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !holds() {
        assert!(Instant::now() < deadline, "{what}");
        std::thread::yield_now();
    }
}

fn read_once(path: &Path) -> Result<Bounded, Cause> {
    let paths = [name(path)];
    let mut clock = Clock::new(&paths, "");
    let read = clock.read();
    assert_eq!(clock.trouble().is_some(), clock.path().is_none());
    read.map_err(|trouble| {
        assert_eq!(trouble.path, paths[0]);
        trouble.cause
    })
}

#[test]
fn each_layout_gives_a_window_around_now() {
    let folder = Folder::new("layouts");
    for layout in LAYOUTS {
        let path = folder.path("shm");
        let before = Now::read();
        Writer::start(&path, layout).update(&fresh(layout, before, MINUTE_NS));
        let bounded = read_once(&path).expect("the segment is good");
        let after = Now::read();
        assert_eq!(bounded.status, ClockStatus::Synchronized);
        // With `V3`, the reader computes the time from the processor's counter. `fresh` only guesses the rate of this
        // counter, so the window may be a little off.
        let slack_ns = 2 * (after.realtime_ns - before.realtime_ns) + 2_000_000;
        let around = before.realtime_ns - slack_ns..=after.realtime_ns + slack_ns;
        assert!(around.contains(&bounded.window.earliest_ns()), "{layout:?} {bounded:?}");
        assert!(around.contains(&bounded.window.latest_ns()), "{layout:?} {bounded:?}");
        assert!(bounded.window.width_ns() >= 2_000_000);
    }
}

#[test]
fn reader_sees_every_new_state() {
    let folder = Folder::new("states");
    let path = folder.path("shm");
    let paths = [name(&path)];
    let mut clock = Clock::new(&paths, "");
    assert_eq!(clock.read(), Err(Trouble::of_segment(paths[0], MISSING)));
    let writer = Writer::start(&path, Layout::V3);
    let never = Cause::Segment(SegmentError::NeverWritten);
    assert_eq!(clock.read(), Err(Trouble::of_segment(paths[0], never)));
    // The generation has 16 bits and grows by 2 with each update, so it wraps around after 32,768 updates.
    for count in 0..40_000 {
        let mut segment = fresh(Layout::V3, Now::read(), MINUTE_NS);
        segment.disruption_marker = count;
        writer.update(&segment);
        clock.read().expect("the segment is good");
        assert_eq!(clock.segment().expect("a segment was read").disruption_marker, count);
        assert!(clock.trouble().is_none());
    }
}

#[test]
fn unusable_file_is_an_error_with_its_cause() {
    let folder = Folder::new("wrong");
    let path = folder.path("shm");
    assert_eq!(read_once(&path), Err(MISSING));
    let long = folder.path(&"x".repeat(2_000));
    assert_eq!(read_once(&long), Err(Cause::System(Errno::ENAMETOOLONG)));
    let directory = folder.path("directory");
    fs::create_dir(&directory).expect("a folder");
    assert_eq!(read_once(&directory), Err(Cause::NotAFile));
    assert_eq!(read_once(Path::new("/dev/zero")), Err(Cause::NotAFile));
    assert_eq!(read_once(&path.join("shm")), Err(MISSING));
    let good = encode(&fresh(Layout::V2, Now::read(), MINUTE_NS));
    let write_and_read = |bytes: &[u8]| {
        fs::write(&path, bytes).expect("the file can be written");
        read_once(&path).map(|_| ())
    };
    assert_eq!(write_and_read(&good), Ok(()));
    for len in 0..good.len() {
        assert_eq!(write_and_read(&good[..len]), Err(Cause::Segment(SegmentError::Short)), "{len}");
    }
    let error_with = |at: usize, byte: u8| {
        let mut bytes = good.clone();
        bytes[at] = byte;
        write_and_read(&bytes).expect_err("one byte is wrong")
    };
    assert_eq!(error_with(0, 0), Cause::Segment(SegmentError::Magic));
    // Byte 14 of this text is odd, as in a segment during an update. The reader still has to see that the magic number
    // is wrong.
    let other = "some other file, odd where a segment has its generation";
    assert_eq!(write_and_read(other.as_bytes()), Err(Cause::Segment(SegmentError::Magic)));
    assert_eq!(error_with(14, 7), Cause::Segment(SegmentError::Busy));
    assert_eq!(write_and_read(&good), Ok(()));
}

#[test]
fn truncated_segment_is_reported_at_any_length() {
    let folder = Folder::new("cut");
    for layout in LAYOUTS {
        let path = folder.path("shm");
        let paths = [name(&path)];
        for len in 0..layout.bytes() {
            let writer = Writer::start(&path, layout);
            let segment = fresh(layout, Now::read(), MINUTE_NS);
            writer.update(&segment);
            let mut clock = Clock::new(&paths, "");
            clock.read().expect("the segment is good");
            // The reader copies the file again only if bytes 8 to 23 have changed. A cut behind byte 16 may change none
            // of them: missing bytes read as 0, and the last of these bytes may be 0 anyway. So this update changes the
            // generation (bytes 14 and 15).
            if len > 16 {
                writer.update(&segment);
            }
            resize(&path, len as u64);
            clock.read().expect("the copy is usable");
            let short = Cause::Segment(SegmentError::Short);
            let trouble = Some(Trouble::of_segment(paths[0], short));
            assert_eq!(clock.trouble(), trouble, "{layout:?} cut to {len}");
            assert_eq!(read_once(&path).expect_err("it was cut"), short);
            Writer::start(&path, layout).update(&segment);
            clock.read().expect("the segment is good again");
            assert_eq!(clock.segment().map(|found| found.as_of_ns), Some(segment.as_of_ns));
        }
    }
}

/// Makes the file of a segment unreadable. Returns the expected error.
fn spoil(path: &Path, writer: &Writer, how: u32) -> Cause {
    match how {
        0 => {
            writer.begin();
            Cause::Segment(SegmentError::Busy)
        }
        1 => {
            fs::remove_file(path).expect("the file exists");
            // The reader still has the removed file open. An unfinished update makes the reader look for another file
            // at once.
            writer.begin();
            MISSING
        }
        _ => {
            resize(path, 0);
            Cause::Segment(SegmentError::Short)
        }
    }
}

#[test]
fn last_copy_is_used_until_it_expires() {
    let folder = Folder::new("void");
    let path = folder.path("shm");
    let paths = [name(&path)];
    let start = |lasts_ns| {
        let writer = Writer::start(&path, Layout::V2);
        writer.update(&fresh(Layout::V2, Now::read(), lasts_ns));
        let mut clock = Clock::new(&paths, "");
        clock.read().expect("the segment is good");
        (writer, clock)
    };
    for how in 0..3 {
        let (writer, mut clock) = start(MINUTE_NS);
        let trouble = Trouble::of_segment(paths[0], spoil(&path, &writer, how));
        for _ in 0..10 {
            let status = clock.read().map(|read| read.status);
            assert_eq!(status, Ok(ClockStatus::Synchronized));
            assert_eq!(clock.trouble(), Some(trouble));
        }
        Writer::start(&path, Layout::V1).update(&fresh(Layout::V1, Now::read(), MINUTE_NS));
        clock.read().expect("the segment is good again");
        assert_eq!(clock.trouble(), None);

        let (writer, mut clock) = start(100_000_000);
        let trouble = Trouble::of_segment(paths[0], spoil(&path, &writer, how));
        eventually("the copy becomes void", || clock.read() == Err(trouble));
        assert_eq!((clock.segment(), clock.path()), (None, None));
    }
}

/// When the daemon stops, its service may remove the file. The next daemon then creates a new one.
#[test]
fn replaced_file_is_found() {
    let folder = Folder::new("replaced");
    let path = folder.path("shm");
    let paths = [name(&path)];
    // The reader looks for a new file only when the segment is 5 s old, and at most every 5 s.
    let mut old = fresh(Layout::V2, Now::read(), MINUTE_NS);
    old.as_of_ns -= LOOK_AGAIN_NS - 200_000_000;
    Writer::start(&path, Layout::V2).update(&old);
    let mut clock = Clock::new(&paths, "");
    clock.read().expect("the segment is good");
    fs::remove_file(&path).expect("the file exists");
    Writer::start(&path, Layout::V1).update(&fresh(Layout::V1, Now::read(), MINUTE_NS));
    eventually("the new file is found", || {
        clock.read().expect("the old and the new segment are good");
        clock.segment().is_some_and(|found| found.layout == Layout::V1)
    });
}

#[test]
fn first_usable_segment_is_chosen() {
    let folder = Folder::new("choice");
    let files = ["shm1", "shm0", "shm"].map(|name| folder.path(name));
    let paths = files.each_ref().map(|path| name(path));
    let write = |at: usize, layout: Layout, lasts_ns: i64| {
        Writer::start(&files[at], layout).update(&fresh(layout, Now::read(), lasts_ns));
    };
    let mut clock = Clock::new(&paths, "");
    assert_eq!(clock.read(), Err(Trouble::of_segment(paths[0], MISSING)));
    fs::write(&files[1], "").expect("the file can be written");
    let short = Cause::Segment(SegmentError::Short);
    assert_eq!(
        clock.read(),
        Err(Trouble::of_segment(paths[1], short)),
        "the reader reports the short file, not the missing one"
    );
    // This segment has expired, because its daemon has ended.
    write(0, Layout::V3, -MINUTE_NS);
    assert_eq!(clock.read().map(|read| read.status), Ok(ClockStatus::Unknown));
    assert_eq!(clock.path(), Some(paths[0]));
    write(2, Layout::V1, MINUTE_NS);
    fs::remove_file(&files[0]).expect("the file exists");
    Writer::start(&files[0], Layout::V3);
    let mut clock = Clock::new(&paths, "");
    assert_eq!(clock.read().map(|read| read.status), Ok(ClockStatus::Synchronized));
    assert_eq!(clock.path(), Some(paths[2]));
    // While its copy of a segment is usable, the reader does not change to another segment.
    resize(&files[2], 0);
    write(1, Layout::V2, MINUTE_NS);
    clock.read().expect("the copy is usable");
    assert_eq!(clock.path(), Some(paths[2]));
    // When the copy has expired, the reader changes to another usable segment.
    write(2, Layout::V1, 100_000_000);
    let mut clock = Clock::new(&paths, "");
    clock.read().expect("two segments are good");
    resize(&files[2], 0);
    eventually("the other one is used", || clock.read().is_ok() && clock.path() == Some(paths[1]));
    assert_eq!(clock.trouble(), None);
}

/// The marker of such a file is outdated, and would show a disruption.
#[test]
fn expired_segment_of_a_former_daemon_does_not_replace_one_with_unknown_status() {
    let folder = Folder::new("left-over");
    let files = ["shm1", "shm0"].map(|name| folder.path(name));
    let paths = files.each_ref().map(|path| name(path));
    Writer::start(&files[0], Layout::V3).update(&fresh(Layout::V3, Now::read(), -MINUTE_NS));
    let daemon = Writer::start(&files[1], Layout::V2);
    let mut clock = Clock::new(&paths, "");
    for status in [ClockStatus::Synchronized, ClockStatus::Unknown, ClockStatus::Unknown] {
        daemon.update(&Segment { status, ..fresh(Layout::V2, Now::read(), MINUTE_NS) });
        clock.opened_ns -= LOOK_AGAIN_NS;
        assert_eq!(clock.read().map(|read| read.status), Ok(status));
        assert_eq!(clock.path(), Some(paths[1]));
    }
}

/// When a machine is moved or sleeps, the processor's counter can restart from zero. Segments from before this reset
/// are useless.
#[test]
fn next_segment_is_used_after_a_reset_of_the_counter() {
    let folder = Folder::new("anew");
    let files = ["shm1", "shm0"].map(|name| folder.path(name));
    let paths = files.each_ref().map(|path| name(path));
    let mut segment = fresh(Layout::V3, Now::read(), MINUTE_NS);
    segment.as_of_counter = u64::MAX;
    Writer::start(&files[0], Layout::V3).update(&segment);
    let mut clock = Clock::new(&paths, "");
    let error = Trouble::of_segment(paths[0], Cause::Clock(ClockError::Causality));
    assert_eq!(clock.read(), Err(error));
    Writer::start(&files[1], Layout::V2).update(&fresh(Layout::V2, Now::read(), MINUTE_NS));
    clock.read().expect("the next segment is good");
    assert_eq!(clock.path(), Some(paths[1]));

    let mut clock = Clock::new(&paths[..1], "");
    assert_eq!(clock.read(), Err(error));
    fs::remove_file(&files[0]).expect("the file exists");
    assert_eq!(clock.read(), Err(Trouble::of_segment(paths[0], MISSING)));
    assert_eq!(clock.path(), None, "the copy of the old segment is useless, too");
}

/// The daemon writes several segments. When it starts, it may write a less precise one first.
#[test]
fn good_segment_replaces_a_less_precise_one() {
    let folder = Folder::new("better");
    let files = ["shm1", "shm0"].map(|name| folder.path(name));
    let paths = files.each_ref().map(|path| name(path));
    let mut clock = Clock::new(&paths, "");
    let first = Writer::start(&files[0], Layout::V3);
    let second = Writer::start(&files[1], Layout::V2);
    let update = |clock: &mut Clock<'_>| {
        second.update(&fresh(Layout::V2, Now::read(), MINUTE_NS));
        // The last look for a better segment was long ago, so the reader looks again.
        clock.opened_ns = 0;
        clock.read().expect("one segment is good");
        clock.segment().expect("a segment was read").layout
    };
    assert_eq!(update(&mut clock), Layout::V2);
    assert_eq!(update(&mut clock), Layout::V2);
    // The first segment has expired. The reader keeps its copy of the second one, even while that one is being written.
    first.update(&fresh(Layout::V3, Now::read(), -MINUTE_NS));
    second.update(&fresh(Layout::V2, Now::read(), MINUTE_NS));
    assert_eq!(update(&mut clock), Layout::V2);
    second.begin();
    assert_eq!(clock.read().map(|read| read.status), Ok(ClockStatus::Synchronized));
    first.update(&fresh(Layout::V3, Now::read(), MINUTE_NS));
    assert_eq!(update(&mut clock), Layout::V2, "the reader first opens the second file again");
    // The counter of this machine may be slower than the segment says. So the segment has to be newer than the last
    // reading, or the time would seem to step back.
    first.update(&fresh(Layout::V3, Now::read(), MINUTE_NS));
    assert_eq!(update(&mut clock), Layout::V3);
    resize(&files[0], 0);
    assert_eq!(update(&mut clock), Layout::V3, "the reader uses the copy");
}

#[test]
fn time_that_steps_back_is_an_error_for_a_while() {
    let folder = Folder::new("steps");
    let path = folder.path("shm");
    let paths = [name(&path)];
    let writer = Writer::start(&path, Layout::V3);
    let now = Now::read();
    writer.update(&fresh(Layout::V3, now, MINUTE_NS));
    let mut clock = Clock::new(&paths, "");
    let first = clock.read().expect("the segment is good").window;
    // The time steps back by a minute, and then goes on for `later_ns`.
    let mut update = |later_ns| {
        let then = Now { realtime_ns: now.realtime_ns - MINUTE_NS + later_ns, ..now };
        writer.update(&fresh(Layout::V3, then, MINUTE_NS));
        clock.read().map(|read| read.window)
    };
    let stepped = Err(Trouble::of_segment(paths[0], Cause::SteppedBack));
    for later_ns in [0, 0, STEP_NS / 2] {
        assert_eq!(update(later_ns), stepped);
    }
    let second = update(2 * STEP_NS).expect("the step was more than 5 s ago");
    assert!(second.definitely_before(first));
    assert_eq!(update(0), stepped);
}

/// The time steps back between the first window and the third. The second window is so wide that it overlaps both.
#[test]
fn wide_window_hides_no_step_back() {
    let folder = Folder::new("wide");
    let path = folder.path("shm");
    let paths = [name(&path)];
    let writer = Writer::start(&path, Layout::V3);
    let now = Now::read();
    let mut clock = Clock::new(&paths, "");
    let mut update = |by_ns, bound_ns| {
        let then = Now { realtime_ns: now.realtime_ns + by_ns, ..now };
        let mut segment = fresh(Layout::V3, then, MINUTE_NS);
        segment.bound_ns = bound_ns;
        writer.update(&segment);
        clock.read().map(|read| read.window)
    };
    update(0, 1_000).expect("the first window");
    update(0, 10 * MINUTE_NS).expect("a wide window");
    let stepped = Err(Trouble::of_segment(paths[0], Cause::SteppedBack));
    assert_eq!(update(-MINUTE_NS, 1_000), stepped);
}

/// Only `read` opens a segment, or tries again at once to open a missing `VMClock`.
#[test]
fn glance_opens_no_segment() {
    let folder = Folder::new("glance");
    let path = folder.path("shm");
    let device = folder.path("vmclock0");
    let paths = [name(&path)];
    let mut clock = Clock::new(&paths, name(&device));
    let writer = Writer::start(&path, Layout::V3);
    let mut segment = fresh(Layout::V3, Now::read(), MINUTE_NS);
    writer.update(&segment);
    assert_eq!(clock.glance(), Err(Trouble::of_segment(paths[0], MISSING)));
    clock.read().expect("the segment is good");
    segment.disruption_support = true;
    writer.update(&segment);
    let no_device = Err(Trouble { path: name(&device), is_vm_clock: true, cause: MISSING });
    assert_eq!(clock.glance(), no_device);
    fs::write(&device, vm_clock(segment.disruption_marker)).expect("the file can be written");
    // This thread may be delayed, so the next attempt must not become due.
    clock.vm_clock.renewed_ns += 60 * MINUTE_NS;
    assert_eq!(clock.glance(), no_device);
    clock.read().expect("both files exist");
    // A change in an open file is seen at once.
    segment.disruption_marker += 1;
    writer.update(&segment);
    assert_eq!(clock.glance().map(|read| read.status), Ok(ClockStatus::Disrupted));
    segment.disruption_marker -= 1;
    writer.update(&segment);
    clock.glance().expect("the segment is good");
    // The daemon restarts. Until it writes the segment, the reader uses its copy. The first `read` closes the file, and
    // only the next `read` opens it again.
    let writer = Writer::start(&path, Layout::V3);
    clock.glance().expect("the copy is usable");
    assert_eq!(clock.trouble(), None);
    clock.read().expect("the copy is usable");
    assert!(clock.trouble().is_some());
    writer.update(&segment);
    clock.glance().expect("the copy is usable");
    assert!(clock.trouble().is_some());
    clock.read().expect("the segment is good again");
    assert_eq!(clock.trouble(), None);
}
