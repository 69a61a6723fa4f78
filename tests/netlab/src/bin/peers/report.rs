//! The tables with the measured figures, and the documents that contain these tables.

use std::error::Error;
use std::fmt::Write as _;
use std::time::Duration;

use netlab::Kind;
use netlab::document::{self, median};

use crate::{DEADLINE, Figures, VOTERS};

/// The size of the clusters in the README.
const SHOWN_NODES: usize = 30;

/// The command that writes the generated parts of the documents. The marker before each part names it.
const WRITTEN_BY: &str = "make bench-peers";

/// The table with all figures.
pub(crate) fn table(all: &[Figures]) -> String {
    let mut text = String::from(
        "| N | agent | sent, B/s per node | worst node, B/s | packets/s | resident, KiB | proportional, KiB | \
         anonymous, KiB | CPU, ms per minute | all agree, s | a crash is known to all, s |\n\
         |--:|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n",
    );
    for figures in all {
        let idle = &figures.idle;
        let _ = writeln!(
            text,
            "| {} | {} | {:.0} | {:.0} | {:.1} | {} | {} | {} | {:.0} | {} | {} |",
            figures.nodes,
            figures.contender,
            idle.bytes,
            idle.bytes_worst(),
            idle.packets,
            idle.resident,
            idle.proportional,
            idle.anonymous,
            idle.cpu_ms,
            spread(&figures.agree),
            spread(&figures.crash),
        );
    }
    text
}

/// A short table for the README, and a sentence about the traffic in a cluster with a leader.
fn short_table(all: &[Figures]) -> String {
    let mut text = format!(
        "| {SHOWN_NODES} nodes | sent per node, idle | resident memory | CPU per minute | \
         started together, all agree | a crash is known to all |\n|---|--:|--:|--:|--:|--:|\n"
    );
    for figures in all.iter().filter(|figures| figures.nodes == SHOWN_NODES) {
        let _ = writeln!(
            text,
            "| {} | {:.0} B/s | {} KiB | {:.0} ms | {} s | {} s |",
            figures.contender,
            figures.idle.bytes,
            figures.idle.resident,
            figures.idle.cpu_ms,
            seconds(median(&figures.agree)),
            seconds(median(&figures.crash)),
        );
    }
    text + &traffic_with_a_leader(&find(all, "midge with a leader", SHOWN_NODES).idle.bytes_each)
}

/// Describes the traffic in a cluster with a leader. `bytes_each` has the bytes that each node sends per second, the
/// largest number first. The leader sends most, then come the other voters, then all other nodes.
fn traffic_with_a_leader(bytes_each: &[f64]) -> String {
    let mean = |bytes: &[f64]| bytes.iter().sum::<f64>() / bytes.len() as f64;
    let (voters, others) = bytes_each.split_at(VOTERS);
    format!(
        "\nThe leader sends {:.0} B/s, the {} other voters {:.0} B/s each, and all other nodes {:.0} B/s.\n",
        voters[0],
        VOTERS - 1,
        mean(&voters[1..]),
        mean(others)
    )
}

fn find<'a>(all: &'a [Figures], kind: &str, nodes: usize) -> &'a Figures {
    let mut found =
        all.iter().filter(|figures| figures.contender == kind && figures.nodes == nodes);
    found.next().expect("all kinds are measured at all sizes")
}

fn spread(sorted: &[Duration]) -> String {
    let worst = sorted[sorted.len() - 1];
    format!("{} (worst of {}: {})", seconds(median(sorted)), sorted.len(), seconds(worst))
}

fn seconds(time: Duration) -> String {
    if time >= DEADLINE {
        return format!("> {}", DEADLINE.as_secs());
    }
    // Short times need two decimals.
    let digits = if time < Duration::from_secs(1) { 2 } else { 1 };
    format!("{:.digits$}", time.as_secs_f64())
}

/// Replaces the generated parts of the documents.
pub(crate) fn write(all: &[Figures], kinds: &[Kind]) -> Result<(), Box<dyn Error>> {
    let machine = document::describe_setup(kinds)?;
    document::replace("docs/numbers.md", WRITTEN_BY, &format!("{machine}\n{}", table(all)))?;
    document::replace("README.md", WRITTEN_BY, &short_table(all))?;
    eprintln!("written: docs/numbers.md, README.md");
    Ok(())
}
