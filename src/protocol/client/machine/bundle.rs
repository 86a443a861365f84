//! Sends many puts in one request, for import and restore (`docs/design/backup.md`, "Bulk work").
//!
//! ```text
//! put --> gathered --the next tick--> a bundle for each group of owners --stored--> done
//!            '--cannot be bundled--> a call by itself <--not stored, or the bundle fails--'
//! ```
//! A bundle is an ordinary write of this machine. A put that leaves it keeps the bundle's operation id and stamp, so
//! nodes take it for a retry. So a key that cannot be written fails with its own error, and fails no other.

use super::row::{Applied, Job, Owner, Row, RowId};
use super::{Client, write_job};
use crate::client::error::{Error, Intent};
use crate::client::io::{Answer, Call, CallId, Outcome, Output};
use crate::limits::bundle::{BUNDLE_BYTES, BUNDLE_PUTS_MAX, BUNDLED_VALUE_BYTES_MAX};
use crate::ring::{Level, Slot, Table};
use crate::types::{Instant, KeyspaceId, NodeId, Now, SectorId, Shard, Stamp};
use crate::version::{Content, Context};
use crate::wire::client::bundle::{BundledPut, Fate};
use crate::wire::client::{Action, Command, Condition, Payload, Rejection, Terms};
use crate::wire::peer::Address;
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// The puts that wait to be bundled, and the callers of the bundles in flight.
#[derive(Debug, Default)]
pub(super) struct Bundles {
    pub(super) is_on: bool,
    /// A bundle has been refused for a reason that lasts, such as the user's rate limit. No further one is sent.
    is_refused: bool,
    gathered: Option<Gathered>,
    /// The bundles in flight, by the numbers in their [`Owner::Bundle`].
    sent: BTreeMap<u64, Sent>,
    last: u64,
    /// The number of calls that are gathered or in a bundle.
    pub(super) calls: usize,
}

/// Puts that differ only in their keys, values and TTLs.
#[derive(Debug)]
struct Gathered {
    shared: Shared,
    since: Instant,
    puts: Vec<Member>,
}

/// What the puts of a bundle have in common.
#[derive(Debug)]
struct Shared {
    /// The keyspace and the options of a plain put, without a key.
    terms: Terms,
    timeout_ms: u32,
    insists: bool,
    yields: bool,
}

/// The puts of a bundle in their order, and the terms with which each would travel by itself, without its key.
#[derive(Debug, Default)]
struct Sent {
    members: Vec<Member>,
    plain: Terms,
}

type Member = (CallId, BundledPut);

/// What the shards of one bundle have in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Group {
    /// In an eventual keyspace: an owner that can coordinate.
    Coordinator(NodeId),
    /// In a strong keyspace: the owners, sorted. They have one leader, which can write all keys in one proposal.
    Owners(Vec<NodeId>),
    /// In a strong keyspace: a sector that is moving, and so has proposals of its own.
    Moving(SectorId),
}

impl Bundles {
    /// The number of bundles that have a row.
    pub(super) fn in_flight(&self) -> usize {
        self.sent.len()
    }

    /// When the gathered puts are to be sent: at once, but after the calls that are made in the same instant.
    pub(super) fn due(&self) -> Option<Instant> {
        self.gathered.as_ref().map(|gathered| gathered.since)
    }
}

impl Client {
    /// Keeps a put for the next bundle. Returns the call if it must be made by itself.
    pub(super) fn gather(&mut self, now: Now, call: CallId, request: Call, timeout_ms: u32) -> Option<Call> {
        let Call::Put { item, value, context } = &request else { return Some(request) };
        let is_blind = context.as_ref().is_none_or(|seen| seen.is_empty() && seen.stamp == Stamp(0));
        let is_valid = Rejection::of_key(&item.keyspace, &item.key).is_none();
        if self.bundles.is_refused || !is_blind || !is_valid || item.trace {
            return Some(request);
        }
        let (restored, quorum) = match Payload::of(item.quorum, Some(value)) {
            Payload::Value(_) => (None, item.quorum),
            Payload::Command(_) => match Command::decode(value.clone()) {
                Ok(Command {
                    condition: Condition::Always,
                    action: Action::Restore { kind, value, version },
                }) => (Some((value, (kind, version))), 0),
                Ok(_) | Err(_) => return Some(request),
            },
            Payload::Transaction(_) | Payload::Tombstone => return Some(request),
        };
        let is_alike = |Shared { terms, timeout_ms: timeout, insists, yields }: &Shared| {
            (&terms.keyspace, terms.quorum, terms.strict) == (&item.keyspace, quorum, item.strict)
                && (*timeout, *insists, *yields) == (timeout_ms, self.insists, self.yields)
        };
        if restored.as_ref().map_or(value, |(value, _)| value).len() > BUNDLED_VALUE_BYTES_MAX
            || self.bundles.gathered.as_ref().is_some_and(|gathered| !is_alike(&gathered.shared))
        {
            return Some(request);
        }
        let Call::Put { item, value, .. } = request else { return Some(request) };
        let (value, saved) = restored.map_or((value, None), |(value, saved)| (value, Some(saved)));
        let put = BundledPut { key: item.key, value, ttl_ms: item.ttl_ms, saved };
        self.bytes += put.bytes();
        self.bundles.calls += 1;
        self.budget.earn();
        let gathered = self.bundles.gathered.get_or_insert_with(|| {
            let terms = Terms { keyspace: item.keyspace, quorum, strict: item.strict, ..Terms::default() };
            let shared = Shared { terms, timeout_ms, insists: self.insists, yields: self.yields };
            Gathered { shared, since: now.mono, puts: Vec::new() }
        });
        gathered.puts.push((call, put));
        None
    }

    /// Sends the gathered puts: in bundles as far as the table allows, and the rest one by one.
    pub(super) fn send_gathered(&mut self, now: Now, out: &mut Vec<Output>) {
        let Some(Gathered { shared, puts, .. }) = self.bundles.gathered.take() else { return };
        let found =
            self.route.table().and_then(|table| Some((table, table.keyspace(&shared.terms.keyspace)?.0)));
        let (groups, alone) = match found {
            // A bound is checked request by request, so a bundle could take a small keyspace far beyond it.
            Some((table, id)) if table.level >= Level::ELEVEN && table.limits_of(id).bytes_max == 0 => {
                self.sort_out(now, (table, id), puts)
            }
            Some(_) => (BTreeMap::new(), puts),
            None => {
                self.ask_table(now, out);
                (BTreeMap::new(), puts)
            }
        };
        for group in groups.into_values() {
            let (mut members, mut bytes) = (Vec::new(), 0);
            for member in group {
                if members.len() == BUNDLE_PUTS_MAX || bytes >= BUNDLE_BYTES {
                    self.send_bundle(now, &shared, std::mem::take(&mut members), out);
                    bytes = 0;
                }
                bytes += member.1.bytes();
                members.push(member);
            }
            self.send_bundle(now, &shared, members, out);
        }
        alone.into_iter().for_each(|member| self.send_alone(now, &shared, member, out));
    }

    /// Divides puts into those of each group, and those that cannot be bundled. A group is sorted by sector, because
    /// each shard of a strong proposal costs every owner a vote.
    fn sort_out(
        &self,
        now: Now,
        (table, keyspace): (&Table, KeyspaceId),
        puts: Vec<Member>,
    ) -> (BTreeMap<Group, Vec<Member>>, Vec<Member>) {
        let place =
            |(at, (_, put)): (usize, &Member)| (table.sector_of(&put.key), XxHash3_64::oneshot(&put.key), at);
        let mut order: Vec<_> = puts.iter().enumerate().map(place).collect();
        order.sort_unstable();
        let mut puts: Vec<_> = puts.into_iter().map(Some).collect();
        let mut groups = BTreeMap::<Group, Vec<Member>>::new();
        for of_sector in order.chunk_by(|a, b| a.0 == b.0) {
            let Some(group) = self.group_of(now, table, (keyspace, of_sector[0].0)) else { continue };
            // Two puts of one key under one operation id would count as one write, so only the first is bundled.
            let firsts = of_sector.chunk_by(|a, b| a.1 == b.1).map(|of_key| of_key[0].2);
            let fitting = firsts.filter_map(|at| puts[at].take_if(|(_, put)| fits(put, table, keyspace)));
            groups.entry(group).or_default().extend(fitting);
        }
        (groups, puts.into_iter().flatten().collect())
    }

    /// The group of a shard; `None` if none of its owners can be asked.
    fn group_of(&self, now: Now, table: &Table, shard: Shard) -> Option<Group> {
        if !shard.0.is_strong() {
            let mut holders = table.holders_of(shard);
            return holders
                .find(|&node| self.route.may_ask(node, &self.servers, now))
                .map(Group::Coordinator);
        }
        let slots = table.slots_of(shard);
        if slots.iter().any(|slot| slot.nodes().count() > 1) {
            return Some(Group::Moving(table.home_of(shard)));
        }
        let mut owners: Vec<_> = slots.iter().map(Slot::holder).collect();
        owners.sort_unstable();
        Some(Group::Owners(owners))
    }

    fn send_bundle(&mut self, now: Now, shared: &Shared, members: Vec<Member>, out: &mut Vec<Output>) {
        if members.len() < 2 {
            return members.into_iter().for_each(|member| self.send_alone(now, shared, member, out));
        }
        let puts: Vec<_> = members.iter().map(|(_, put)| put.clone()).collect();
        let (key, bytes) = (puts[0].key.clone(), puts.iter().map(BundledPut::bytes).sum());
        let command = Command::new(Condition::Always, Action::Bundle { quorum: shared.terms.quorum, puts });
        let terms = Terms { key, ..shared.terms.clone() }.for_command();
        let job = write_job(terms, Content::Value(command.encoded()), None, None);
        self.bundles.last += 1;
        self.bundles.sent.insert(self.bundles.last, Sent { members, plain: shared.terms.clone() });
        self.begin_gathered(now, shared, Owner::Bundle(self.bundles.last), (job, bytes), out);
    }

    fn send_alone(&mut self, now: Now, shared: &Shared, (call, put): Member, out: &mut Vec<Output>) {
        self.bundles.calls -= 1;
        let (terms, content) = request_of(&put, &shared.terms);
        let job = write_job(terms, content, None, put.ttl_ms);
        self.begin_gathered(now, shared, Owner::Caller(call), (job, put.bytes()), out);
    }

    /// Begins a write under the settings that the client had when its puts were gathered.
    fn begin_gathered(
        &mut self,
        now: Now,
        shared: &Shared,
        owner: Owner,
        (job, bytes): (Job, usize),
        out: &mut Vec<Output>,
    ) {
        let present = (self.insists, self.yields);
        (self.insists, self.yields) = (shared.insists, shared.yields);
        self.begin(now, owner, job, shared.timeout_ms, bytes, out);
        (self.insists, self.yields) = present;
    }

    /// Completes the calls whose puts a bundle has stored. The others go on by themselves, unless the bundle has failed
    /// for a passing reason and they may not be retried any longer. Returns whether any goes on.
    pub(super) fn end_bundle(
        &mut self,
        now: Now,
        (number, row): (u64, &Row),
        outcome: Outcome,
        out: &mut Vec<Output>,
    ) -> bool {
        let Sent { members, plain } = self.bundles.sent.remove(&number).unwrap_or_default();
        self.bundles.calls -= members.len();
        let told = outcome.and_then(|answer| {
            let fates = match answer {
                Answer::Found { values, by, .. } => {
                    Fate::decode(&values, members.len()).map(|fates| (fates, by))
                }
                Answer::Stored { .. } | Answer::Missing { .. } | Answer::Told(_) => None,
            };
            let why = "the server's reply does not match the request";
            fates.ok_or_else(|| Error::deadline(Intent::WriteMaybeApplied, Some(why)))
        });
        let (left, wake): (Vec<_>, _) = match told {
            Ok((fates, by)) => {
                for (&(call, _), _) in members.iter().zip(&fates).filter(|(_, fate)| **fate == Fate::Stored) {
                    let outcome = Ok(Answer::Stored { context: Context::default(), by: by.clone() });
                    out.push(Output::Done { call, outcome });
                }
                if fates.iter().all(|&fate| fate == Fate::Stored) {
                    return false;
                }
                // The usual reason is that some of the keys have moved to other owners.
                self.ask_table(now, out);
                (fates, now.mono)
            }
            Err(error) if error.may_pass() && !self.may_restart(now, row) => {
                let error = self.with_distance(error);
                out.extend(
                    members.into_iter().map(|(call, _)| Output::Done { call, outcome: Err(error.clone()) }),
                );
                return false;
            }
            Err(error) => {
                self.bundles.is_refused |= !error.may_pass();
                let fate = Fate::unapplied(row.intent() == Intent::WriteMaybeApplied);
                (vec![fate; members.len()], if error.may_pass() { self.restart_at(now) } else { now.mono })
            }
        };
        for (member, fate) in members.into_iter().zip(left).filter(|(_, fate)| *fate != Fate::Stored) {
            let alone = row.of_put(member, &plain, fate).anew(wake);
            self.bytes += alone.bytes;
            self.last_row += 1;
            self.park(RowId(self.last_row), alone);
        }
        true
    }
}

impl Row {
    /// The row with which a put of this bundle goes on by itself.
    fn of_put(&self, (call, put): Member, plain: &Terms, fate: Fate) -> Self {
        let mut row = Self { owner: Owner::Caller(call), bytes: put.bytes(), ..self.clone() };
        if let Job::Write { terms, write, applied } = &mut row.job {
            (*terms, write.content) = request_of(&put, plain);
            write.ttl_ms = put.ttl_ms;
            row.shares_name = *applied != Applied::Unsent;
            if *applied == Applied::Maybe && fate == Fate::Untouched && write.attempt == 0 {
                *applied = Applied::No;
            }
        }
        row
    }
}

/// Whether a node would take a put in a bundle. One that it would not take makes it refuse the whole bundle.
fn fits(put: &BundledPut, table: &Table, keyspace: KeyspaceId) -> bool {
    put.key.len() <= table.profile.key_bytes_max()
        && put.value.len() <= table.profile.value_bytes_max()
        && !put.key.starts_with(Address::PREFIX)
        && put.saved.is_none_or(|(_, version)| version != 0 && keyspace.is_strong())
}

/// The terms and the content with which a put travels by itself. `plain` has the keyspace and the options.
fn request_of(put: &BundledPut, plain: &Terms) -> (Terms, Content) {
    let terms = Terms { key: put.key.clone(), ..plain.clone() };
    match put.saved {
        Some(_) => (terms.for_command(), Content::Value(put.command().encoded())),
        None => (terms, Content::Value(put.value.clone())),
    }
}
