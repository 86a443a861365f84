//! `/v1/keys`: lists keys page by page.
//!
//! A key is listed if its newest copy has a value. This is not a quorum read: to be sure of a key, read it.

use super::Answered;
use super::ask::{ask_each, ask_status, ask_table};
use super::keys::respond;
use super::params::Params;
use super::problem::{problem, wrong};
use crate::report::json::object;
use crate::report::survey::{self, Roster};
use gtstore_protocol::client::listing::{Cursor, Merge};
use gtstore_protocol::http::Response;
use gtstore_protocol::text::{from_hex, hex, json_bytes};
use gtstore_protocol::types::{Instant, Key, Now, SectorId};
use gtstore_protocol::wire::client::DumpEntry;
use gtstore_protocol::wire::peer::Envelope;
use serde_json::{Map, Value};

const KEYS_DEFAULT: u32 = 100;
const KEYS_MAX: u32 = 1000;
/// Rounds after which a request that has found some keys returns a short page and a cursor.
const ROUNDS_MAX: u16 = 20;
/// Limit on rounds while no key has been found; [`IN_VAIN_MS`] limits the time. Each round scans
/// `DUMP_LOOKED_MAX` keys per node.
const ROUNDS_IN_VAIN_MAX: u16 = 1000;
const IN_VAIN_MS: u64 = 2000;

/// A listing in progress.
struct Search {
    keyspace: String,
    is_strong: bool,
    prefix: Vec<u8>,
    limit: usize,
    roster: Roster,
    merge: Merge,
    found: Vec<Value>,
    /// The last key that was found.
    last: Cursor,
    rounds: u16,
    /// When to return an empty page.
    deadline: Instant,
}

/// `GET /v1/keys?prefix=P&limit=N&cursor=C&keyspace=K`.
pub(super) fn keys(now: Now, mut params: Params) -> Answered {
    let last = params.take("cursor").map(|text| read_cursor(&text)).transpose()?;
    let keyspace: String = params.parsed("keyspace")?.unwrap_or_default();
    let prefix = params.take("prefix").unwrap_or_default().to_vec();
    let limit = params.number("limit", 1, KEYS_MAX)?.unwrap_or(KEYS_DEFAULT) as usize;
    let deadline = now.mono.after_ms(IN_VAIN_MS);
    params.finish()?;
    ask_table(move |_, _, table| {
        let Some((id, _)) = table.keyspace(&keyspace) else {
            return Err(problem(404, "unknown_keyspace", "there is no such keyspace"));
        };
        ask_status(move |_, _, status| {
            let is_strong = id.is_strong();
            let merge = Merge::new(status.nodes.iter().map(|node| node.node), last.clone(), is_strong);
            let (roster, found) = (Roster::presumed(&status), Vec::new());
            Search { keyspace, is_strong, prefix, limit, roster, merge, found, last, rounds: 0, deadline }
                .fetch()
        })
    })
}

impl Search {
    fn fetch(mut self) -> Answered {
        let (keyspace, prefix, wanted) = (self.keyspace.clone(), self.prefix.clone(), self.merge.wanted());
        let question = |node| survey::keys(&keyspace, &prefix, wanted.get(&node).cloned().flatten());
        ask_each(&self.roster.only(|node| wanted.contains_key(&node)), question, move |_, now, pages| {
            pages.into_iter().for_each(|(node, page)| self.merge.add(node, page));
            if self.merge.have_all_failed() {
                return Err(problem(503, "unavailable", "no node has listed its keys"));
            }
            self.collect(now)
        })
    }

    fn collect(mut self, now: Now) -> Answered {
        while let Some(copies) = self.merge.pop() {
            let Some(row) = row(&copies.newest, self.is_strong) else { continue };
            if self.found.len() >= self.limit {
                let next = self.last.take();
                return self.tell(next);
            }
            self.found.push(row);
            self.last = Some((copies.newest.sector, copies.newest.key));
        }
        self.rounds += 1;
        let is_over = match self.found.len() {
            0 => self.rounds >= ROUNDS_IN_VAIN_MAX || now.mono >= self.deadline,
            found => self.rounds >= ROUNDS_MAX || found >= self.limit,
        };
        let rest = self.merge.rest();
        if is_over || rest.is_none() { self.tell(rest) } else { self.fetch() }
    }

    fn tell(self, next: Cursor) -> Answered {
        let next = next.map(|(sector, key)| hex(&[&sector.0.to_be_bytes()[..], &key[..]].concat()));
        // Keys that only these nodes hold are missing.
        let silent: Vec<Value> = self.merge.failures().map(|(node, _)| node.0.into()).collect();
        let fields = object([("keys", self.found.into()), ("next", next.into()), ("silent", silent.into())]);
        respond(fields)
    }
}

/// Describes a key; `None` if it has no value.
fn row(entry: &DumpEntry, is_strong: bool) -> Option<Value> {
    let values = entry.siblings.iter().filter_map(|sibling| Some((sibling.1, sibling.2?)));
    let (versions, (stamp, bytes)) = (values.clone().count(), values.max()?);
    // The two highest counts in a strong key's stamp mark a register that holds more than its value and receipts.
    let is_exact = !is_strong || stamp.0 & Envelope::PINNED < Envelope::PINNED - 1;
    let mut row = Map::new();
    json_bytes(&mut row, "key", &entry.key);
    row.append(&mut object([
        ("sector", entry.sector.0.into()),
        ("versions", versions.into()),
        ("bytes", bytes.into()),
        ("bytes_exact", is_exact.into()),
    ]));
    Some(row.into())
}

/// Parses a cursor made by [`Search::tell`].
fn read_cursor(text: &[u8]) -> Result<(SectorId, Key), Response> {
    match &from_hex(text).unwrap_or_default()[..] {
        [high, low, key @ ..] if !key.is_empty() => {
            Ok((SectorId(u16::from_be_bytes([*high, *low])), Key::copy_from_slice(key)))
        }
        _ => Err(wrong("the cursor is not one that this cluster returned")),
    }
}
