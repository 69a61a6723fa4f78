//! The tables with the measured figures, and the documents that contain these tables.

use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use netlab::Kind;
use netlab::document::{self, median};

use crate::{DEADLINE, Figures, MIDGE_SEALED, SERF_ENCRYPTED, VOTERS, chart};

/// The size of the clusters in the README and the chart.
pub(crate) const SHOWN_NODES: usize = 30;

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

/// Compares the idle traffic with encryption, in a line for each size. The target is at most half of that of serf.
pub(crate) fn sealed_traffic(all: &[Figures]) -> String {
    let mut text = String::new();
    for figures in all.iter().filter(|figures| figures.contender == MIDGE_SEALED) {
        let (nodes, midge) = (figures.nodes, figures.idle.bytes);
        let serf = find(all, SERF_ENCRYPTED, nodes).idle.bytes;
        let verdict = if midge <= serf / 2.0 { "met" } else { "missed" };
        let _ = writeln!(
            text,
            "{verdict} at N = {nodes}: sent with encryption: {midge:.0} B/s, {:.0}% of the {serf:.0} B/s of serf",
            100.0 * midge / serf
        );
    }
    text
}

/// Returns a line for each target of docs/numbers.md that these figures miss.
pub(crate) fn missed(all: &[Figures]) -> String {
    let nodes = all.iter().map(|figures| figures.nodes).max().unwrap_or(0);
    let (midge, serf) = (find(all, "midge", nodes), find(all, "serf", nodes));
    // The target for sent bytes applies to all sizes, the other targets to the largest one.
    let all_sizes = all.iter().filter(|figures| figures.contender == "midge");
    let sent = |figures: &&Figures| figures.idle.bytes_worst();
    let worst = all_sizes.max_by(|a, b| sent(a).total_cmp(&sent(b))).expect("midge is measured");
    let seconds = |times: &[Duration]| median(times).as_secs_f64();
    let at_most = |nodes, what, value, most: f64| (nodes, what, value, most, value <= most);
    let (agree, agree_serf) = (seconds(&midge.agree), seconds(&serf.agree));
    let targets = [
        at_most(worst.nodes, "sent by the worst node, B/s", worst.idle.bytes_worst(), 118.0),
        at_most(nodes, "resident memory, KiB", midge.idle.resident as f64, 320.0),
        at_most(nodes, "processor time, ms per minute", midge.idle.cpu_ms, serf.idle.cpu_ms / 6.0),
        // If midge and serf both miss the deadline, their times are equal. Then midge misses the target.
        (nodes, "started at once, s", agree, agree_serf, agree < agree_serf),
        at_most(nodes, "a crash is known to all, s", seconds(&midge.crash), 5.0),
    ];
    let mut text = String::new();
    for (nodes, what, value, target, _) in targets.iter().filter(|(.., is_met)| !is_met) {
        let _ = writeln!(text, "missed at N = {nodes}: {what}: {value:.2}, target {target:.2}");
    }
    text
}

/// The new figures for docs/numbers.md. `.ci/numbers` finds these lines in the output, and updates the page.
pub(crate) fn numbers(all: &[Figures]) -> String {
    let find = |kind, nodes| find(all, kind, nodes);
    let (few, midge, serf) =
        (find("midge", 3), find("midge", SHOWN_NODES), find("serf", SHOWN_NODES));
    let (idle, ratio) = (&midge.idle, serf.idle.cpu_ms / midge.idle.cpu_ms);
    let (agree, crash) = (median(&midge.agree), median(&midge.crash));
    let (agree_serf, crashes) = (median(&serf.agree), midge.crash.len());
    let slowest = seconds(midge.crash[crashes - 1]);
    let [sealed, encrypted] =
        [MIDGE_SEALED, SERF_ENCRYPTED].map(|kind| find(kind, SHOWN_NODES).idle.bytes);
    let lines = [
        ("idle/sealed", format!("{sealed:.0} B/s, serf {encrypted:.0} B/s")),
        ("idle/plain", format!("{:.0} / {:.0} B/s", few.idle.bytes_worst(), idle.bytes_worst())),
        ("used/memory", format!("{} KiB, {} of them its own", idle.resident, idle.anonymous)),
        ("used/processor", format!("{:.0} ms per minute, 1/{ratio:.0}", idle.cpu_ms)),
        ("started_at_once", format!("{} s, serf {} s", seconds(agree), seconds(agree_serf))),
        ("crash_known_to_all", format!("{} s, at most {slowest} s of {crashes}", seconds(crash))),
    ];
    let mut text = String::new();
    for (check, value) in lines {
        let _ = writeln!(text, "numbers: tests/netlab/src/bin/peers/main.rs::{check} {value}");
    }
    text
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
    document::replace("docs/peers.md", WRITTEN_BY, &format!("{machine}\n{}", table(all)))?;
    document::replace("README.md", WRITTEN_BY, &short_table(all))?;
    fs::write("docs/peers.svg", chart::svg(all))?;
    eprintln!("written: docs/peers.md, docs/peers.svg, README.md");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Idle;

    fn figures(kind: &'static str, agree: Duration) -> Figures {
        let idle = Idle { bytes_each: vec![1.0], ..Idle::default() };
        Figures { contender: kind, nodes: 3, agree: vec![agree], crash: vec![Duration::ZERO], idle }
    }

    #[test]
    fn midge_has_to_agree_sooner_than_serf() {
        let missed = |midge, serf| missed(&[figures("midge", midge), figures("serf", serf)]);
        let second = Duration::from_secs(1);
        assert_eq!(missed(second, 2 * second), "");
        assert!(missed(DEADLINE, DEADLINE).contains("started at once"));
    }
}
