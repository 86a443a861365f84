//! `/v1/keys`: lists keys page by page.
//!
//! A key is listed if its newest copy has a value. Only a strong key that most of its owners lack is read first. So
//! this is not a quorum read: to be sure of a key, read it.

use super::Answered;
use super::ask::{ask_each, ask_status, ask_table};
use super::key_details::{Row, describe, find_missing, row_of};
use super::keys::respond;
use super::params::Params;
use super::problem::{no_keyspace, problem, wrong};
use crate::limits::HTTP_VALUE_BYTES_MAX;
use gtstore_admin::json::object;
use gtstore_admin::survey::{self, Roster};
use gtstore_protocol::client::listing::{Cursor, Merge};
use gtstore_protocol::http::Response;
use gtstore_protocol::ring::{KeyspaceSettings, Table};
use gtstore_protocol::text::{from_hex, hex};
use gtstore_protocol::types::{Health, Instant, Key, KeyspaceId, Now, SectorId};
use gtstore_protocol::wire::client::{DumpEntry, cursor};
use gtstore_protocol::wire::peer::Envelope;
use serde_json::Value;

const KEYS_DEFAULT: u32 = 100;
const KEYS_MAX: u32 = 1000;
/// After this many rounds of scans at the nodes, a request that has found some keys returns them with a cursor,
/// although its page is not full.
const ROUNDS_MAX: u16 = 20;
/// Most rounds while no key has been found; [`IN_VAIN_MS`] limits the time in that case. Each round takes
/// a few milliseconds at most at each node.
const ROUNDS_IN_VAIN_MAX: u16 = 1000;
const IN_VAIN_MS: u64 = 2000;
/// Values of the counter in a strong key's timestamp that prove the key to be a string, so that its listed size is
/// exact. The counter gives the bytes of metadata stored with the value. These two amounts (no retry receipt, or the
/// shortest one) leave no room for the byte that gives a collection's type.
const COUNTS_OF_STRINGS: [u64; 2] = [0, 25];

/// A listing in progress.
struct Search {
    keyspace: String,
    id: KeyspaceId,
    settings: KeyspaceSettings,
    /// The table as it was before the first node was asked.
    table: Table,
    wants_details: bool,
    prefix: Vec<u8>,
    limit: usize,
    roster: Roster,
    merge: Merge,
    found: Vec<(Key, Row)>,
    /// The total size of the values that must be read to give the details of the found keys.
    value_bytes: usize,
    /// Those of the found keys that are listed only if a read does not find them deleted.
    disputed: Vec<Key>,
    /// Keys whose newest copy has no value, but which may exist.
    doubtful: Vec<Row>,
    /// The last key that was found.
    last: Cursor,
    rounds: u16,
    /// The time after which an empty page is returned, if no key has been found.
    deadline: Instant,
}

/// `GET /v1/keys?prefix=P&limit=N&cursor=C&keyspace=K&details=true`.
pub(super) fn keys(now: Now, mut params: Params) -> Answered {
    let last = params.take("cursor").map(|text| read_cursor(&text)).transpose()?;
    let keyspace: String = params.parsed("keyspace")?.unwrap_or_default();
    let prefix = params.take("prefix").unwrap_or_default().to_vec();
    let limit = params.number("limit", 1, KEYS_MAX)?.unwrap_or(KEYS_DEFAULT) as usize;
    let wants_details = params.parsed("details")?.unwrap_or(false);
    let deadline = now.mono.after_ms(IN_VAIN_MS);
    params.finish()?;
    ask_table(move |_, _, table| {
        let Some((id, settings)) = table.keyspace(&keyspace).map(|(id, it)| (id, it.settings)) else {
            return Err(no_keyspace());
        };
        ask_status(move |_, _, status| {
            let mut merge = Merge::new(status.nodes.iter().map(|node| node.node), last.clone(), id);
            // Nodes that are down are skipped, since every page would wait for them. They are asked anyway if they
            // could hold all copies of a key.
            let down = status.nodes.iter().filter(|node| node.health == Health::Down);
            let can_spare = down.clone().count() < usize::from(settings.n).min(status.nodes.len());
            for node in down.filter(|_| can_spare) {
                merge.add(node.node, Err("it is down".to_owned()));
            }
            Search {
                keyspace,
                id,
                settings,
                table,
                wants_details,
                prefix,
                limit,
                roster: Roster::presumed(&status),
                merge,
                found: Vec::new(),
                value_bytes: 0,
                disputed: Vec::new(),
                doubtful: Vec::new(),
                last,
                rounds: 0,
                deadline,
            }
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
        while let Some(copies) = self.merge.pop(&self.table) {
            let row = row(&copies.newest, self.id.is_strong());
            if row.is_none() && !copies.may_exist {
                continue;
            }
            if (row.is_some() && self.found.len() >= self.limit)
                || self.value_bytes > HTTP_VALUE_BYTES_MAX / 2
                || self.doubtful.len() >= KEYS_MAX as usize
            {
                let next = self.last.take();
                return self.finish(next);
            }
            match row {
                Some(row) => self.found.push((copies.newest.key.clone(), row)),
                None => self.doubtful.push(row_of(&copies.newest.key)),
            }
            if copies.is_disputed {
                self.disputed.push(copies.newest.key.clone());
            }
            if self.wants_details && !self.id.is_strong() {
                self.value_bytes += total_bytes(&copies.newest);
            }
            self.last = Some((copies.newest.sector, copies.newest.key));
        }
        self.rounds += 1;
        let is_over = match self.found.len() {
            0 => self.rounds >= ROUNDS_IN_VAIN_MAX || now.mono >= self.deadline,
            found => self.rounds >= ROUNDS_MAX || found >= self.limit,
        };
        let rest = self.merge.rest();
        if is_over || rest.is_none() { self.finish(rest) } else { self.fetch() }
    }

    /// Takes the disputed keys that were deleted off the page, and responds.
    fn finish(mut self, next: Cursor) -> Answered {
        if self.disputed.is_empty() {
            return self.respond_with(next);
        }
        find_missing(&self.keyspace.clone(), std::mem::take(&mut self.disputed), move |missing| {
            self.found.retain(|(key, _)| !missing.contains(key));
            self.respond_with(next)
        })
    }

    fn respond_with(mut self, next: Cursor) -> Answered {
        let sectors = self.table.sectors.len().max(1) as f64;
        let scanned = next.clone().map_or(1.0, |next| f64::from(cursor::position(next).0.0) / sectors);
        let next = next.map(|(sector, key)| hex(&[&sector.0.to_be_bytes()[..], &key[..]].concat()));
        // Keys that only these silent nodes hold are missing from the page.
        let silent: Vec<Value> = self.merge.failures().map(|(node, _)| node.0.into()).collect();
        // The other nodes have listed everything that belongs on this page, so their lists are marked as ended.
        for (node, _) in self.table.present().filter(|(node, _)| !silent.contains(&node.0.into())) {
            self.merge.add(node, Ok((Vec::new(), None)));
        }
        ask_table(move |_, _, latest| {
            let gap = match latest.keyspace(&self.keyspace).is_some_and(|(id, _)| id == self.id) {
                true => self.merge.gap((&self.table, &latest), self.settings),
                false => {
                    Some("keys may be missing: the keyspace was deleted or renamed meanwhile".to_owned())
                }
            };
            let mut page = object([
                ("keys", Value::Null),
                ("next", next.into()),
                ("silent", silent.into()),
                ("scanned", scanned.into()),
                ("gap", gap.into()),
                ("doubtful", self.doubtful.into()),
            ]);
            if self.wants_details {
                return describe(&self.keyspace, self.id.is_strong(), self.found, page);
            }
            page.insert("keys".to_owned(), self.found.into_iter().map(|(_, row)| row).collect());
            respond(page)
        })
    }
}

fn total_bytes(entry: &DumpEntry) -> usize {
    entry.siblings.iter().filter_map(|sibling| Some(sibling.2? as usize)).sum()
}

/// Describes a key; `None` if it has no value.
fn row(entry: &DumpEntry, is_strong: bool) -> Option<Row> {
    let values = entry.siblings.iter().filter_map(|sibling| Some((sibling.1, sibling.2?)));
    let (versions, (stamp, bytes)) = (values.clone().count(), values.max()?);
    let is_exact = !is_strong
        || COUNTS_OF_STRINGS.contains(&(stamp.0 & Envelope::PINNED))
        || Envelope::is_measured_exactly(stamp);
    let mut row = row_of(&entry.key);
    row.append(&mut object([
        ("sector", entry.sector.0.into()),
        ("versions", versions.into()),
        ("bytes", bytes.into()),
        ("bytes_exact", is_exact.into()),
        ("total_bytes", is_exact.then(|| total_bytes(entry)).into()),
    ]));
    Some(row)
}

/// Parses a cursor made by [`Search::respond_with`].
fn read_cursor(text: &[u8]) -> Result<(SectorId, Key), Response> {
    match &from_hex(text).unwrap_or_default()[..] {
        [high, low, key @ ..] if !key.is_empty() => {
            Ok((SectorId(u16::from_be_bytes([*high, *low])), Key::copy_from_slice(key)))
        }
        _ => Err(wrong("the cursor is not one that this cluster returned")),
    }
}
