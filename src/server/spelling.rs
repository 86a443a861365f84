//! The rule for "did you mean", which commands, options, keyspaces, settings and variables share.

use gtstore_protocol::limits::KEYSPACE_NAME_BYTES_MAX;

/// The largest edit distance at which a long word is taken for a misspelling.
const EDITS_MAX: usize = 3;

/// The known word that begins with `typed`, or else the one with the smallest edit distance, if that is small for the
/// length of `typed`. Case is ignored.
pub fn closest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // No name is longer than a keyspace's, and a line of a script may have megabytes.
    if typed.len() > 2 * KEYSPACE_NAME_BYTES_MAX {
        return None;
    }
    let typed = typed.to_lowercase();
    let edits_max = (typed.chars().count() / 3).clamp(1, EDITS_MAX);
    let rate = |word: &'a str| {
        let lower = word.to_lowercase();
        let edits = strsim::osa_distance(&typed, &lower);
        let begins = typed.len() >= 3 && lower.starts_with(&typed);
        let is_near = edits <= edits_max && edits < typed.len();
        (begins || is_near).then_some(((edits > 0, !begins, edits), word))
    };
    known.into_iter().filter_map(rate).min_by_key(|rated| rated.0).map(|rated| rated.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_word_is_suggested() {
        let meant = |typed: &str| closest(typed, ["tls", "open", "http", "http-host", "disk-quota-bytes"]);
        assert_eq!(meant("TSL"), Some("tls"));
        assert_eq!(meant("HTTP"), Some("http"));
        assert_eq!(meant("disk-quota"), Some("disk-quota-bytes"));
        for far in ["token", "id", ""] {
            assert_eq!(meant(far), None, "{far}");
        }
    }
}
