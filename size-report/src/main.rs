//! Measures the sizes that midge promises, and fails if one exceeds its budget.
//!
//! ```text
//! size-report BUDGET MIDGE MIDGE-MINI FIRMWARE
//! ```
//!
//! - For each file, it prints the bytes by section and by crate. The crates come from the linker's map beside it
//!   (`FILE.map`) or, without a map, from the symbol table.
//! - It runs both programs, and measures their memory.
//! - `BUDGET`: compares the values with the budgets in this file, one `key = number` a line. The report fails if a
//!   value exceeds its budget or has none, or if a budget has no value.

mod agent;
mod budget;
mod crates;
mod dependencies;
mod figures;
mod image;
mod map;
mod stack;

use std::fmt::Write as _;
use std::process::ExitCode;

use figures::{Figures, grouped};
use image::Image;
use midge::{Node, Swim};

/// A value, or the description of an error.
type Result<T> = std::result::Result<T, String>;

fn main() -> ExitCode {
    match run(&std::env::args().skip(1).collect::<Vec<_>>()) {
        Ok((report, within_budgets)) => {
            print!("{report}");
            if within_budgets { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("size-report: {error}");
            ExitCode::from(2)
        }
    }
}

/// Returns the report, and whether all values are within their budgets.
fn run(arguments: &[String]) -> Result<(String, bool)> {
    let [budgets, midge, mini, firmware] = arguments else {
        return Err("usage: size-report BUDGET MIDGE MIDGE-MINI FIRMWARE".into());
    };
    let budgets = figures::read(budgets)?;
    let mut report = String::new();
    let mut measured = memory();
    for (name, path) in [("static", midge), ("mini", mini), ("firmware", firmware)] {
        let image = Image::read(path)?;
        let _ = writeln!(report, "{name}: {path}\n{image}");
        measured.extend(image.values(name));
    }
    let [resident, anonymous, variables] = agent::memory_of_voter(midge)?;
    let running = [
        ("agent.static", variables),
        ("agent.resident", resident),
        ("agent.anonymous", anonymous),
        ("agent.stack", agent::stack(midge)?),
        ("mini.resident", agent::resident_of_mini(midge, mini)?),
        ("memory.stack_of_swim_32", stack::of_core()?),
        ("dependencies.agent", dependencies::count("midge-agent")?),
        ("dependencies.core", dependencies::count("midge")?),
    ];
    measured.extend(running.map(|(name, value)| (name.to_string(), value)));
    let within_budgets = budget::compare(&budgets, &measured, &mut report);
    report.push('\n');
    // `.ci/numbers` copies the values in these lines to `docs/numbers.md`.
    for (name, value) in &measured {
        let unit = if name.starts_with("dependencies.") { "" } else { " B" };
        let _ = writeln!(report, "numbers: budget::{name} {}{unit}", grouped(*value));
    }
    Ok((report, within_budgets))
}

/// The memory that a node needs for its state, in bytes. It depends on the processor architecture.
fn memory() -> Figures {
    let swim_32 = size_of::<Swim<32>>() as u64;
    let swim_64 = size_of::<Swim<64>>() as u64;
    Figures::from([
        ("memory.swim_32".to_string(), swim_32),
        ("memory.member".to_string(), (swim_64 - swim_32).div_ceil(32)),
        // The agent has one node of this size.
        ("agent.tables".to_string(), size_of::<Node<8_192>>() as u64),
    ])
}
