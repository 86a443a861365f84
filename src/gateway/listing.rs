//! `/v1/keys`: lists keys page by page.
//!
//! Every node lists its keys by sector and hash, and the pages are merged up to the end of the shortest. A key is
//! listed if its newest copy has a value. This is not a quorum read: to be sure of a key, read it.

use super::ask::{ask_each, ask_status, ask_table};
use super::http::Response;
use super::keys::json;
use super::params::Params;
use super::problem::{problem, wrong};
use super::{Answered, Next};
use crate::engine::tag_of;
use crate::report::json::object;
use crate::report::survey::{self, Page, Replies, Roster, all_silent};
use crate::text::{from_hex, hex, json_bytes};
use crate::types::{Instant, Key, NodeId, Now, SectorId};
use crate::wire::client::DumpEntry;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

const KEYS_DEFAULT: u32 = 100;
const KEYS_MAX: u32 = 1000;
/// Rounds after which a request that has found some keys returns a short page and a cursor.
const ROUNDS_MAX: u16 = 20;
/// Limit on rounds while no key has been found; [`IN_VAIN_MS`] limits the time. Each round scans
/// [`DUMP_LOOKED_MAX`](crate::limits::DUMP_LOOKED_MAX) keys per node.
const ROUNDS_IN_VAIN_MAX: u16 = 1000;
const IN_VAIN_MS: u64 = 2000;

/// The sort key of every node's listing: sector, key hash, key.
type Place = (SectorId, u32, Key);

/// A listing in progress.
struct Search {
    keyspace: String,
    is_strong: bool,
    prefix: Vec<u8>,
    limit: usize,
    after: Option<(SectorId, Key)>,
    found: Vec<Value>,
    /// Nodes that did not reply. Keys that only they hold are missing.
    silent: BTreeSet<NodeId>,
    rounds: u16,
    /// When to return an empty page.
    deadline: Instant,
}

/// `GET /v1/keys?prefix=P&limit=N&cursor=C&keyspace=K`.
pub(super) fn keys(now: Now, mut params: Params) -> Answered {
    let cursor = params.take("cursor").map(|text| read_cursor(&text)).transpose()?;
    let mut search = Search {
        keyspace: params.parsed("keyspace")?.unwrap_or_default(),
        is_strong: false,
        prefix: params.take("prefix").unwrap_or_default().to_vec(),
        limit: params.number("limit", 1, KEYS_MAX)?.unwrap_or(KEYS_DEFAULT) as usize,
        after: cursor,
        found: Vec::new(),
        silent: BTreeSet::new(),
        rounds: 0,
        deadline: now.mono.after_ms(IN_VAIN_MS),
    };
    params.finish()?;
    ask_table(move |_, _, table| {
        let Some((id, _)) = table.keyspace(&search.keyspace) else {
            return Err(problem(404, "unknown_keyspace", "there is no such keyspace"));
        };
        search.is_strong = id.is_strong();
        ask_status(move |_, _, status| search.go_on(Roster::presumed(&status)))
    })
}

impl Search {
    fn go_on(self, mut roster: Roster) -> Answered {
        let (keyspace, prefix, after) = (self.keyspace.clone(), self.prefix.clone(), self.after.clone());
        let question = |_| survey::keys(&keyspace, &prefix, after.clone());
        ask_each(&roster.clone(), question, move |_, now, replies| {
            if all_silent(&replies) {
                return Err(problem(503, "unavailable", "no node has told its keys"));
            }
            roster.skip_silent(&replies);
            self.take(now, replies, roster)
        })
    }

    fn take(mut self, now: Now, pages: Replies<Page>, roster: Roster) -> Answered {
        let mut merged: BTreeMap<Place, DumpEntry> = BTreeMap::new();
        // The merge is complete only up to the earliest end of a page that has a successor.
        let mut end: Option<Place> = None;
        for (node, page) in pages {
            let Ok((entries, next)) = page else {
                self.silent.insert(node);
                continue;
            };
            if let Some((sector, key)) = next {
                let place = (sector, tag_of(&key), key);
                end = Some(end.map_or(place.clone(), |end| end.min(place)));
            }
            for entry in entries {
                let place = (entry.sector, tag_of(&entry.key), entry.key.clone());
                // The copies of a strong key are ordered by their ballots, which are their dots.
                let stamp = |stamp| (!self.is_strong).then_some(stamp);
                let latest = |entry: &DumpEntry| {
                    entry.siblings.iter().map(|sibling| (stamp(sibling.1), sibling.0)).max()
                };
                if merged.get(&place).is_none_or(|held| latest(held) < latest(&entry)) {
                    merged.insert(place, entry);
                }
            }
        }
        for (place, entry) in merged {
            if end.as_ref().is_some_and(|end| place > *end) {
                break;
            }
            let values = entry.siblings.iter().filter_map(|sibling| Some((sibling.1, sibling.2?)));
            let (versions, latest) = (values.clone().count(), values.max());
            if let Some((_, bytes)) = latest {
                if self.found.len() >= self.limit {
                    return Ok(Next::Respond(self.tell(true)));
                }
                let mut row = Map::new();
                json_bytes(&mut row, "key", &entry.key);
                row.append(&mut object([
                    ("sector", entry.sector.0.into()),
                    ("versions", versions.into()),
                    ("bytes", bytes.into()),
                ]));
                self.found.push(row.into());
            }
            self.after = Some((place.0, place.2));
        }
        let Some((sector, _, key)) = end else { return Ok(Next::Respond(self.tell(false))) };
        self.after = Some((sector, key));
        self.rounds += 1;
        let is_over = match self.found.len() {
            0 => self.rounds >= ROUNDS_IN_VAIN_MAX || now.mono >= self.deadline,
            found => self.rounds >= ROUNDS_MAX || found >= self.limit,
        };
        if is_over {
            return Ok(Next::Respond(self.tell(true)));
        }
        self.go_on(roster)
    }

    fn tell(self, goes_on: bool) -> Response {
        let next = self
            .after
            .filter(|_| goes_on)
            .map(|(sector, key)| hex(&[&sector.0.to_be_bytes()[..], &key[..]].concat()));
        let silent: Vec<Value> = self.silent.iter().map(|node| node.0.into()).collect();
        json(200, object([("keys", self.found.into()), ("next", next.into()), ("silent", silent.into())]))
    }
}

/// Parses a cursor made by [`Search::tell`].
fn read_cursor(text: &[u8]) -> Result<(SectorId, Key), Response> {
    let bytes = from_hex(text).ok_or_else(|| wrong("the cursor is none that was given out here"))?;
    match &bytes[..] {
        [high, low, key @ ..] if !key.is_empty() => {
            Ok((SectorId(u16::from_be_bytes([*high, *low])), Key::copy_from_slice(key)))
        }
        _ => Err(wrong("the cursor is none that was given out here")),
    }
}
