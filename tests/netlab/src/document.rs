//! Writes the results of benchmarks into documents, such as `docs/numbers.md`.

use std::env;
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::Kind;

/// Returns the path of a program from an environment variable. `make` is the command that sets this variable, such as
/// `make bench-peers`.
pub fn program(variable: &str, make: &str) -> Result<PathBuf, Box<dyn Error>> {
    let path = env::var_os(variable).ok_or_else(|| format!("{variable} is not set: use {make}"))?;
    Ok(PathBuf::from(path).canonicalize().map_err(|error| format!("{variable}: {error}"))?)
}

/// Returns the median of sorted times.
pub fn median(sorted: &[Duration]) -> Duration {
    (sorted[sorted.len() / 2] + sorted[(sorted.len() - 1) / 2]) / 2
}

/// Replaces the text between two markers in a document. `written_by` is the command that writes this text, such as
/// `make bench-peers`. The first marker names this command.
pub fn replace(path: &str, written_by: &str, text: &str) -> Result<(), Box<dyn Error>> {
    const END: &str = "<!-- end of what is written -->\n";
    let start = format!("<!-- written by {written_by} -->\n");
    let document = fs::read_to_string(path)?;
    let missing = || format!("{path}: a marker of the generated part is missing");
    let (head, rest) = document.split_once(&start).ok_or_else(missing)?;
    let (_, tail) = rest.split_once(END).ok_or_else(missing)?;
    fs::write(path, format!("{head}{start}\n{text}\n{END}{tail}"))?;
    Ok(())
}

/// Describes the measured programs and the machine.
pub fn describe_setup(kinds: &[Kind]) -> Result<String, Box<dyn Error>> {
    let processors = fs::read_to_string("/proc/cpuinfo")?;
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")).unwrap_or("");
    let model = model.trim_start_matches([' ', '\t', ':']);
    let count = processors.lines().filter(|line| line.starts_with("processor")).count();
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let load = fs::read_to_string("/proc/loadavg")?;
    let mut text = format!("Measured on {count} cores of {model}, Linux {}", kernel.trim());
    let _ = writeln!(text, " (load average at the end: {}).", load.split(' ').next().unwrap_or(""));
    for kind in kinds {
        let (program, version) = match kind {
            Kind::Midge(program) => (program, first_line(program, "version")?),
            Kind::Foca(program) => (program, "foca 2.0.0".into()),
            Kind::Serf(program) => (program, first_line(program, "version")?),
            Kind::Etcd(program) => (program, first_line(program, "--version")?),
        };
        let bytes = fs::metadata(program)?.len();
        let _ = writeln!(text, "- {}: {version}, a file of {} kB", kind.name(), bytes / 1000);
    }
    Ok(text)
}

/// Returns the first line that a program prints.
fn first_line(program: &Path, argument: &str) -> Result<String, Box<dyn Error>> {
    let output = Command::new(program).arg(argument).output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().next().unwrap_or("").to_owned())
}
