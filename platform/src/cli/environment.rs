//! Options from the environment: `MIDGE_<OPTION>`.

use super::options::{Group, has_variable};
use crate::services::keys::KEY_VARIABLE;
use crate::sys::os::Strings;

/// Removes a pair of quotes around a value. Container runtimes do not remove the quotes in an environment file.
pub(super) fn without_quotes(text: &str) -> &str {
    match text.as_bytes() {
        [first @ (b'"' | b'\''), inner @ .., last] if first == last && !inner.contains(first) => {
            &text[1..text.len() - 1]
        }
        _ => text,
    }
}

pub(super) const PREFIX: &str = "MIDGE_";

/// Converts one byte of an option's name for the name of its variable: `join-file` becomes `JOIN_FILE`.
pub(super) fn variable_byte(byte: u8) -> u8 {
    if byte == b'-' { b'_' } else { byte.to_ascii_uppercase() }
}

/// Whether a variable belongs to an option, as `MIDGE_JOIN_FILE` belongs to `--join-file`. `variable` comes without
/// `MIDGE_`, and `option` without `--`.
#[inline(never)]
pub(super) fn is_variable(variable: &str, option: &str) -> bool {
    let mut bytes = variable.bytes().zip(option.bytes());
    variable.len() == option.len()
        && bytes.all(|(byte, of_option)| byte == variable_byte(of_option))
}

/// Iterates over the variables that begin with `MIDGE_`. Returns each name without `MIDGE_`, and its value. The value
/// is `None` if it is not valid UTF-8.
pub(super) struct Variables(pub(super) Strings);

impl Iterator for Variables {
    type Item = (&'static str, Option<&'static str>);

    #[inline(never)]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let entry = self.0.next()?.to_bytes();
            // If an environment file begins with a byte order mark, the name of its first variable may, too.
            let entry = entry.trim_prefix(b"\xef\xbb\xbf");
            if let Some(entry) = entry.strip_prefix(PREFIX.as_bytes())
                && let Some(end) = entry.iter().position(|byte| *byte == b'=')
                && let Ok(name) = str::from_utf8(&entry[..end])
            {
                return Some((name, str::from_utf8(&entry[end + 1..]).ok()));
            }
        }
    }
}

/// Finds variables that belong to no option of any command. Their names may be misspelt. Calls `take` with each name,
/// without `MIDGE_`.
pub(crate) fn find_unknown_variables(
    environment: Strings,
    commands: impl Iterator<Item = &'static [Group]> + Clone,
    take: &mut dyn FnMut(&'static str),
) {
    for (name, value) in Variables(environment) {
        let has = |part: &[u8]| name.as_bytes().windows(part.len()).any(|at| at == part);
        let looks_like_url =
            value.is_some_and(|value| value.as_bytes().first().is_some_and(u8::is_ascii_lowercase));
        // These variables belong to no option, but are not misspelt. midge sets `MIDGE_EVENT_...`, `MIDGE_MESSAGE_...`
        // and `MIDGE_TOKEN` for the programs that it runs. Kubernetes sets variables for services called `midge` or
        // `midge-...`. For `midge-web`, it sets `MIDGE_WEB_SERVICE_HOST`, `MIDGE_WEB_PORT_80_TCP_ADDR`,
        // `MIDGE_WEB_PORT=tcp://10.0.0.1:80` and others.
        let is_set_by_program = name.starts_with("PORT")
            || name.starts_with("EVENT_")
            || name.starts_with("MESSAGE_")
            || has(b"SERVICE")
            || has(b"_PORT_")
            || name.ends_with("_PORT") && looks_like_url
            || name == "TOKEN";
        let is_key = KEY_VARIABLE.strip_prefix(PREFIX) == Some(name);
        if !is_set_by_program
            && !is_key
            && !commands.clone().any(|groups| has_variable(groups, name))
        {
            take(name);
        }
    }
}
