//! Finds the newest lines of the audit that match a search. It runs on the thread of `audit_pages`.

use super::audit_pages::{open_trail, read_line};
use bytes::Bytes;
use gtstore_access::search::{Found, FoundLine, LINES_MAX, Search, time_of};
use gtstore_protocol::wire::operator::{AUDIT_PAGE_BYTES_MAX, Trail};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, Seek};
use std::path::Path;

pub(super) fn find(folder: &Path, search: &Search) -> io::Result<Found> {
    let escaped = |text: &str| Value::from(text).to_string();
    let (user, text) = (format!(r#","user":{},"#, escaped(&search.user)), escaped(&search.text));
    let text = &text[1..text.len() - 1];
    let matches = |time: &str, line: &str| {
        *time >= *search.since
            && (search.before.is_empty() || *time < *search.before)
            && (search.user.is_empty() || line.contains(&user))
            && line.contains(text)
    };
    // `newest` is keyed by time, and then by the order in which the lines were read.
    let (mut newest, mut count, mut line) = (BTreeMap::new(), 0, Vec::new());
    for trail in Trail::ALL.into_iter().filter(|trail| search.trails.contains(trail)) {
        for (_, mut reader) in open_trail(folder, trail)? {
            reader.rewind()?;
            while read_line(&mut reader, &mut line)? {
                let read = time_of(&line).zip(str::from_utf8(&line).ok());
                let Some((time, _)) = read.filter(|(time, line)| matches(time, line)) else { continue };
                count += 1;
                newest.insert(
                    (time.to_owned(), count),
                    FoundLine { trail, json: Bytes::copy_from_slice(&line) },
                );
                if newest.len() > LINES_MAX {
                    newest.pop_first();
                }
            }
        }
    }
    let mut bytes = 0;
    let fits = |line: &FoundLine| {
        bytes += line.json.len();
        bytes <= AUDIT_PAGE_BYTES_MAX
    };
    let lines: Vec<_> = newest.into_values().rev().take_while(fits).collect();
    Ok(Found { has_more: count > lines.len(), lines })
}
