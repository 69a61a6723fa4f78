//! Looks up groups in `/etc/group` only: a static binary cannot ask services such as LDAP.

use crate::sys::files::read_file;
use crate::sys::lines::each_line;
use crate::sys::text::parse_number;

/// The agent reads at most this many bytes of `/etc/group`. If the last line is cut off, the agent ignores it.
const FILE_BYTES: usize = 32 * 1024;

/// The number of a group. `group` is a name in `/etc/group`, or the number itself.
pub(crate) fn find_group(group: &str) -> Option<u32> {
    let number = parse_number(group.as_bytes()).or_else(|| look_up(group));
    // `u32::MAX` is no group. For chown(2), it means that the file keeps its group.
    number.filter(|number| *number < u64::from(u32::MAX)).map(|number| number as u32)
}

/// This function is not inlined, so that only a look-up by name needs 32 KiB of stack for the file.
#[inline(never)]
fn look_up(name: &str) -> Option<u64> {
    find(name, read_file("/etc/group", &mut [0; FILE_BYTES]).ok()?)
}

/// Each line of the file is `NAME:PASSWORD:NUMBER:MEMBERS`.
fn find(name: &str, file: &[u8]) -> Option<u64> {
    let mut found = None;
    each_line(file, &mut |_, line| {
        let mut fields = line.split(':');
        if found.is_none() && fields.next() == Some(name) {
            fields.next();
            found = fields.next().and_then(|number| parse_number(number.as_bytes()));
        }
    });
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &[u8] = b"root:x:0:\nadmins:x:27:a,b,c\n\nadmin::28:\nbad:x:1x:\nshort:x\n\
        admin:x:30:\nlast:!:4294967294:z";

    #[test]
    fn names_are_found() {
        for (name, number) in [
            ("root", Some(0)),
            ("admins", Some(27)),
            ("admin", Some(28)),
            ("last", Some(u64::from(u32::MAX - 1))),
            ("adm", None),
            ("bad", None),
            ("short", None),
            ("x", None),
            ("a,b,c", None),
            ("", None),
        ] {
            assert_eq!(find(name, FILE), number, "{name}");
        }
    }

    #[test]
    fn group_can_be_given_as_a_number() {
        assert_eq!(find_group("0"), Some(0));
        assert_eq!(find_group("4294967294"), Some(u32::MAX - 1));
        for none in ["4294967295", "4294967296", "99999999999999999999"] {
            assert_eq!(find_group(none), None);
        }
        assert_eq!(find_group("no-such-group"), None);
    }
}
