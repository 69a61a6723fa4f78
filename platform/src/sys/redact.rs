//! Keeps keys out of messages. A user may give a key in the place of any value, and errors repeat values. So every line
//! of the log, and every error of a command or a start, passes through here.

/// What stands in the place of a key.
const MARK: &[u8] = b"[hidden: looks like a key]";

/// A key has 43 digits in base64, and 64 in hexadecimal. A part of it counts, too, because errors cut long values. The
/// 40 digits of a commit of git do not.
const DIGITS: usize = 41;

/// A path is made of the digits of base64, too. But a key has about 17 capital letters.
const CAPITALS: usize = 5;

/// Replaces each word that may contain a key. Returns the new length of the text, which is not greater than before.
pub(crate) fn hide_keys(text: &mut [u8]) -> usize {
    // A request has `%2B` and `%2F` for two of the digits.
    let is_digit = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+/%".contains(byte);
    let (mut at, mut len) = (0, 0);
    while at < text.len() {
        let end = at + text[at..].iter().take_while(is_digit).count().max(1);
        let is_padded = text.get(end) == Some(&b'=');
        if may_contain_key(&text[at..end], is_padded) {
            text[len..len + MARK.len()].copy_from_slice(MARK);
            len += MARK.len();
            at = end + usize::from(is_padded);
        } else {
            text.copy_within(at..end, len);
            len += end - at;
            at = end;
        }
    }
    len
}

/// Like [`hide_keys`], for a program that has a heap.
pub(crate) fn without_keys(text: &dyn ToString) -> String {
    let mut bytes = text.to_string().into_bytes();
    let len = hide_keys(&mut bytes);
    String::from_utf8_lossy(&bytes[..len]).into_owned()
}

fn may_contain_key(word: &[u8], is_padded: bool) -> bool {
    let capitals = word.iter().filter(|byte| byte.is_ascii_uppercase()).count();
    word.len() >= DIGITS && (is_padded || capitals >= CAPITALS)
        || word.split(|byte| !byte.is_ascii_hexdigit()).any(|digits| digits.len() >= DIGITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_hidden_in_each_form_and_place() {
        let base64 = "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83v+/RWeJA=";
        let (hex, in_request) = ("5e".repeat(32), base64.replace('+', "%2B").replace('=', "%3D"));
        let only_small = "a".repeat(42) + "0=";
        for key in [base64, &base64[..43], &base64[2..], &hex, &hex[15..], &in_request, &only_small]
        {
            for (before, after) in [("", ""), ("ü `", "` ü"), ("file=/etc/", ": no"), ("--", ",b")]
            {
                let hidden = without_keys(&format!("{before}{key}{after} {key}"));
                assert_eq!(hidden.matches("[hidden").count(), 2, "{hidden}");
                assert!(!hidden.contains(&key[30..40]) && hidden.contains(after), "{hidden}");
            }
        }
    }

    #[test]
    fn paths_names_and_fingerprints_stay() {
        for text in [
            "",
            "/home/Alice/Documents/projects/cluster/secrets/of/the/fleet/key: No such file",
            "seal=require keys=2 seals_with=0123456789abcdef name=Zürich",
            &"n".repeat(63),
            &"5e".repeat(20),
        ] {
            assert_eq!(without_keys(&text), text);
        }
    }
}
