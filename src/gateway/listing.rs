//! `/v1/keys`: the keys that there are, a page at a time.
//!
//! Every node lists what it holds, by sector, then by a hash; the lists are merged up to where the shortest
//! of them ends. A key is there if the copy with its latest write has a value. That is what nodes hold, not
//! what a quorum says: to be sure of one key, read it.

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
/// Rounds of questions after which a request comes back with fewer keys than asked for, if it has any, and
/// the place to go on from.
const ROUNDS_MAX: u16 = 20;
/// The same as long as nothing is found, which may take so many milliseconds. Each round looks at
/// [`DUMP_LOOKED_MAX`](crate::limits::DUMP_LOOKED_MAX) keys of each node.
const ROUNDS_IN_VAIN_MAX: u16 = 1000;
const IN_VAIN_MS: u64 = 2000;

/// Where a key stands in every node's list.
type Place = (SectorId, u32, Key);

/// A request on its way.
struct Search {
    keyspace: String,
    prefix: Vec<u8>,
    limit: usize,
    after: Option<(SectorId, Key)>,
    found: Vec<Value>,
    /// Nodes that have not answered: what they alone hold is missing.
    silent: BTreeSet<NodeId>,
    rounds: u16,
    /// When it is over though nothing is found.
    deadline: Instant,
}

/// `GET /v1/keys?prefix=P&limit=N&cursor=C&keyspace=K`.
pub(super) fn keys(now: Now, mut params: Params) -> Answered {
    let cursor = params.take("cursor").map(|text| read_cursor(&text)).transpose()?;
    let search = Search {
        keyspace: params.parsed("keyspace")?.unwrap_or_default(),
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
        if table.keyspace(&search.keyspace).is_none() {
            return Err(problem(404, "unknown_keyspace", "there is no such keyspace"));
        }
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
        // Behind the end of the shortest page that goes on, not all keys are known.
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
                let latest =
                    |entry: &DumpEntry| entry.siblings.iter().map(|sibling| (sibling.1, sibling.0)).max();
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

/// What [`Search::tell`] gave out.
fn read_cursor(text: &[u8]) -> Result<(SectorId, Key), Response> {
    let bytes = from_hex(text).ok_or_else(|| wrong("the cursor is none that was given out here"))?;
    match &bytes[..] {
        [high, low, key @ ..] if !key.is_empty() => {
            Ok((SectorId(u16::from_be_bytes([*high, *low])), Key::copy_from_slice(key)))
        }
        _ => Err(wrong("the cursor is none that was given out here")),
    }
}
