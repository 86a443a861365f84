//! The steps of an erasure, without I/O. The caller makes the calls and the pauses that each step asks for.
//!
//! ```text
//! Keys      every member searches; keys with a value are deleted. Repeated until none has a key or a hint
//! Marking   strong keyspaces only: learn the time of the latest record of a transaction
//! Closing   wait until the transactions up to then are finished, which changes their records once more
//! Records   wait until the records up to the latest such change are reaped
//! Rewrite   every member purges its log
//! ```
//! Each *round* is one search by all members. If a member's change marker (`mark`) differs between replies, it has
//! restarted or received a selected key, and the erasure goes back to `Keys`. So a receipt means that all members were
//! without the keys at one instant, and that none has logged them since. A member that is unreachable or blocked is
//! skipped for the rest of the round; the others still find keys to delete.

use super::member::Member;
use super::receipt::{ErasedNode, Receipt, salted};
use super::{Doing, Erasure, ErasureProgress};
use crate::client::{Answer, Call, Error, ErrorKind, Item, KeyspaceInfo, Outcome, Target};
use crate::limits::erasure::{
    CALLS_AT_ONCE, OPEN_TRANSACTION_MS, PATIENCE_MS, POLL_MS, REST_MS, SETBACKS_MAX, TROUBLE_MS,
};
use crate::mutant::{Mutant, Planted};
use crate::ring::Table;
use crate::types::{Epoch, Instant, Key, NodeId, WallMs};
use crate::wire::client::erasure::{Ask, Findings, Part, State};
use crate::wire::client::{Action, ClientReply, ClientRequest, Command, Condition, Reason, Status};
use crate::wire::decode_table;
use std::collections::BTreeSet;

/// What the caller must do before it calls [`Eraser::step`] again.
#[derive(Debug)]
pub enum Step {
    /// Make these calls, and pass their outcomes in the same order.
    Call(Vec<Call>),
    /// Wait for this many milliseconds.
    Pause(u64),
    /// The erasure has ended with this result.
    Done(Result<Receipt, Error>),
}

/// Drives one erasure.
#[derive(Debug)]
pub struct Eraser {
    erasure: Erasure,
    parts: Vec<Part>,
    /// The id by which the nodes know this erasure. It must stay secret, so it is not derived from `salt`, which the
    /// final receipt reveals.
    id: u128,
    salt: String,
    planted: Planted,
    table: Table,
    keyspace: KeyspaceInfo,
    members: Vec<Member>,
    stage: Stage,
    round: Round,
    awaited: Awaited,
    /// Keys that a member has found with a value, and that are not being deleted yet.
    live: BTreeSet<Key>,
    deleted: u64,
    /// The error of the last delete that failed.
    undeleted: Option<String>,
    setbacks: u32,
    /// The lowest count of remaining keys, hints and transaction records that a search has found in this stage, and
    /// when. If it stops falling, the erasure is stuck.
    least: (u64, Instant),
    doing: Doing,
}

/// The step that an erasure is at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Keys,
    Marking,
    Closing(WallMs),
    Records(WallMs),
    Rewrite,
}

#[derive(Clone, Copy, Debug)]
struct Round {
    number: u32,
    began: Instant,
    /// Whether some node may have received one of the keys to erase during this round of searches. That is assumed if
    /// its change marker differs from its last reply, or if the node is new.
    is_marked: bool,
    has_deleted: bool,
}

/// The calls whose outcomes the next [`Eraser::step`] receives.
#[derive(Debug)]
enum Awaited {
    /// No calls: the last step was a pause.
    Pause,
    /// Requests to the members with these indexes.
    Members(Vec<usize>),
    Reads(Vec<Key>),
    /// Deletes. Each flag says whether its delete, if applied, counts as a deleted key.
    Deletes(Vec<bool>),
    Table,
    /// Requests that all nodes drop the erasure for now, because one of them is busy with too many other erasures.
    Yield,
    /// Requests that the members forget the erasure, which has ended with this result.
    End(Result<Receipt, Error>),
}

impl Eraser {
    /// An erasure in a keyspace of `table`. `random` must be unpredictable.
    ///
    /// # Errors
    /// The keys or prefixes are invalid, or the keyspace does not exist.
    pub fn new(
        (table, keyspace): (Table, &str),
        erasure: Erasure,
        random: [u128; 2],
        now: Instant,
        planted: Planted,
    ) -> Result<Self, Error> {
        let (mut parts, keyspace) = (erasure.parts()?, KeyspaceInfo::named(&table, keyspace)?);
        for part in &mut parts {
            (part.keyspace, part.keyspace_id) = (keyspace.name.clone(), keyspace.id);
        }
        if !table.is_serving() {
            return Err(Error::new(
                ErrorKind::Failed,
                "the cluster does not serve yet; see `gtstore status`",
            ));
        }
        let mut eraser = Self {
            erasure,
            parts,
            id: random[0],
            salt: format!("{:032x}", random[1]),
            planted,
            table,
            keyspace,
            members: Vec::new(),
            stage: Stage::Keys,
            round: Round { number: 1, began: now, is_marked: false, has_deleted: false },
            awaited: Awaited::Pause,
            live: BTreeSet::new(),
            deleted: 0,
            undeleted: None,
            setbacks: 0,
            least: (u64::MAX, now),
            doing: Doing::Deleting { deleted: 0 },
        };
        eraser.follow_table();
        Ok(eraser)
    }

    /// Processes the outcomes of the last step's calls, and returns the next step. `outcomes` is empty on the first
    /// call and after a pause.
    pub fn step(&mut self, now: Instant, outcomes: Vec<Outcome>) -> Step {
        let next = match std::mem::replace(&mut self.awaited, Awaited::Pause) {
            Awaited::Pause => Ok(self.ask_members()),
            Awaited::Members(asked) => {
                self.hear_members(now, &asked, outcomes).and_then(|()| self.go_on(now))
            }
            Awaited::Reads(keys) => self.hear_reads(keys, outcomes),
            Awaited::Deletes(counts) => self.hear_deletes(&counts, outcomes).and_then(|()| self.go_on(now)),
            Awaited::Table => self.hear_table(outcomes),
            // A node runs only a few erasures at once. The pause depends on this erasure's random id, so that competing
            // erasures retry at different times and one of them is accepted by every node.
            Awaited::Yield => Ok(self.next_round(now, REST_MS.0 + self.id as u64 % (4 * REST_MS.0))),
            Awaited::End(result) => return Step::Done(result),
        };
        next.unwrap_or_else(|error| {
            let text = format!("not erased: {}. Keys deleted so far: {}", error.text, self.deleted);
            self.end(Err(Error { reason: error.reason, ..Error::new(error.kind, text) }))
        })
    }

    /// The erasure's progress.
    pub fn progress(&self) -> ErasureProgress {
        let troubled = self.members.iter().find(|member| member.trouble.is_some());
        ErasureProgress(troubled.map_or(self.doing, |member| Doing::Awaiting(member.node)))
    }

    fn ask_members(&mut self) -> Step {
        let parts = u16::try_from(self.parts.len()).unwrap_or(u16::MAX);
        let (round, is_rewrite) = (self.round.number, self.stage == Stage::Rewrite);
        let records_until = match self.stage {
            Stage::Keys | Stage::Rewrite => None,
            Stage::Marking => Some(WallMs(0)),
            Stage::Closing(until) | Stage::Records(until) => Some(until),
        };
        let ask = |member: &Member| match self.parts.get(usize::from(member.parts)) {
            _ if is_rewrite => Ask::Rewrite { round },
            Some(part) => Ask::Select(part.clone()),
            None => Ask::Search { parts, round, page: member.page, records_until },
        };
        let asked = self.members.iter().enumerate().filter(|(_, member)| is_rewrite || !member.is_out);
        let (asked, calls) = asked.map(|(at, member)| (at, member.call(self.id, ask(member)))).unzip();
        self.calling(calls, Awaited::Members(asked))
    }

    fn hear_members(&mut self, now: Instant, asked: &[usize], outcomes: Vec<Outcome>) -> Result<(), Error> {
        for (&at, outcome) in asked.iter().zip(outcomes) {
            let news = self.members[at].hear(now, outcome)?;
            self.round.is_marked |= news.is_marked;
            self.live.extend(news.live);
        }
        if self.planted.is(Mutant::ReceiptWithoutMember) {
            self.members.retain(|member| !member.is_out);
        }
        Ok(())
    }

    fn go_on(&mut self, now: Instant) -> Result<Step, Error> {
        if !self.live.is_empty() {
            return Ok(self.delete_next());
        }
        // Fetch the routing table if a node has a newer one. It may list a new node, to which the keys being erased
        // have been copied.
        if let Some(ahead) = self.members.iter().find(|it| it.epoch > self.table.epoch && it.state.is_some())
        {
            let (to, request) = (Target::Addr(ahead.addr.clone()), ClientRequest::Table { known: Epoch(0) });
            return Ok(self.calling(vec![Call::Ask { to, request }], Awaited::Table));
        }
        if self.stage == Stage::Rewrite {
            return self.judge_rewrite(now);
        }
        if self.members.iter().any(|member| member.state == Some(State::Busy)) {
            // A node is busy with too many erasures. Withdraw this one from the other nodes, since two erasures could
            // otherwise each hold a node that the other waits for.
            (self.doing, self.stage, self.least) = (Doing::Queueing, Stage::Keys, (u64::MAX, now));
            return Ok(self.yield_places());
        }
        if self.members.iter().any(|member| !member.is_out && member.findings().is_none()) {
            return Ok(Step::Pause(POLL_MS.0));
        }
        self.check_members(now)?;
        self.judge_round(now)
    }

    /// Asks all nodes to drop the erasure, so that they have room for others. It starts again in the next round.
    fn yield_places(&mut self) -> Step {
        let calls = self.farewells();
        self.members.iter_mut().for_each(|member| member.parts = 0);
        self.calling(calls, Awaited::Yield)
    }

    /// Deletes the next keys. Those of an eventual keyspace are read first.
    fn delete_next(&mut self) -> Step {
        let keys: Vec<Key> = std::iter::from_fn(|| self.live.pop_first()).take(CALLS_AT_ONCE).collect();
        self.doing = Doing::Deleting { deleted: self.deleted };
        if self.keyspace.id.is_strong() {
            let delete = Command::new(Condition::Exists, Action::Delete);
            let (calls, counts) = keys.into_iter().map(|key| (delete.call(self.item(key)), true)).unzip();
            return self.calling(calls, Awaited::Deletes(counts));
        }
        // A value that has survived the first round of deletes may be on one owner only, where a quorum read can miss
        // it. So later rounds read from all owners.
        let asks_all = self.round.number > 1 && self.members.iter().all(|member| member.trouble.is_none());
        let quorum = if asks_all { self.table.copies_of(self.keyspace.id).now } else { 0 };
        let calls =
            keys.iter().map(|key| Call::Get { item: Item { quorum, ..self.item(key.clone()) } }).collect();
        self.calling(calls, Awaited::Reads(keys))
    }

    fn hear_reads(&mut self, keys: Vec<Key>, outcomes: Vec<Outcome>) -> Result<Step, Error> {
        let mut deletes = Vec::new();
        for (key, outcome) in keys.into_iter().zip(outcomes) {
            let delete = |context| Call::Delete { item: self.item(key), context: Some(context) };
            match outcome {
                Ok(Answer::Found { context, .. }) => deletes.push((delete(context), true)),
                // The key reads as missing, but has a history. A value that lost to a concurrent delete may still be
                // stored, hidden, until a write with this context replaces it. So delete again.
                Ok(Answer::Missing { context, .. }) if !context.vector.is_empty() => {
                    deletes.push((delete(context), false));
                }
                Ok(Answer::Missing { .. } | Answer::Stored { .. } | Answer::Told(_)) => {}
                Err(error) => self.note_undeleted(error)?,
            }
        }
        let (calls, counts) = deletes.into_iter().unzip();
        Ok(self.calling(calls, Awaited::Deletes(counts)))
    }

    fn hear_deletes(&mut self, counts: &[bool], outcomes: Vec<Outcome>) -> Result<(), Error> {
        for (&counts, outcome) in counts.iter().zip(outcomes) {
            match outcome {
                Ok(answer)
                    if counts && answer.effect().is_none_or(|effect| effect.status == Status::Applied) =>
                {
                    (self.deleted, self.round.has_deleted) = (self.deleted + 1, true);
                }
                Ok(_) => {}
                Err(error) => self.note_undeleted(error)?,
            }
        }
        Ok(())
    }

    /// Records a failed read or delete, so that the next round tries the key again. Fails if a retry cannot help.
    fn note_undeleted(&mut self, error: Error) -> Result<(), Error> {
        match error.kind {
            _ if error.reason == Some(Reason::HELD) => Err(Error::new(ErrorKind::Failed, error.text)),
            ErrorKind::Refused | ErrorKind::Usage => Err(error),
            ErrorKind::Failed | ErrorKind::Unknown | ErrorKind::Conflict | ErrorKind::Timeout => {
                self.undeleted = Some(error.text);
                Ok(())
            }
        }
    }

    fn hear_table(&mut self, mut outcomes: Vec<Outcome>) -> Result<Step, Error> {
        if let Some(Ok(Answer::Told(ClientReply::Table(bytes)))) = outcomes.pop() {
            let unreadable =
                |error| Error::new(ErrorKind::Refused, format!("a table cannot be read: {error}"));
            let table = decode_table(bytes).map_err(unreadable)?;
            if KeyspaceInfo::named(&table, &self.keyspace.name).ok().map(|it| it.id) != Some(self.keyspace.id)
            {
                return Err(Error::new(ErrorKind::Failed, "the keyspace was renamed or deleted meanwhile"));
            }
            if table.epoch > self.table.epoch {
                self.table = table;
                self.follow_table();
            }
        }
        // Nodes that were unreachable or blocked get no more requests in this round, so their death would go unnoticed.
        // Forget the table epochs that they reported, or the client would ask them for the newer table again and again.
        self.members.iter_mut().filter(|member| member.is_out).for_each(|member| member.epoch = Epoch(0));
        Ok(Step::Pause(POLL_MS.0))
    }

    /// Updates the list of nodes to ask from the routing table. Not only the keys' owners are asked: any node may have
    /// hints, transaction records, or leftovers of data that has moved away.
    fn follow_table(&mut self) {
        let (table, mut known) = (&self.table, std::mem::take(&mut self.members));
        let owns =
            |node, key: &Key| table.sector(table.sector_of(key)).nodes(usize::MAX).any(|it| it == node);
        for (node, listed) in table.present().filter(|&(node, _)| !table.is_lost(node)) {
            if self.planted.is(Mutant::EraseOwnersOnly)
                && !self.erasure.keys.iter().any(|key| owns(node, key))
            {
                continue;
            }
            let member = known.iter().position(|member| member.node == node).map(|at| known.swap_remove(at));
            let mut member = member.unwrap_or_else(|| Member::new(node));
            member.addr.clone_from(&listed.addr);
            self.members.push(member);
        }
    }

    /// Fails if a member has been unreachable or blocked for `TROUBLE_MS`.
    fn check_members(&self, now: Instant) -> Result<(), Error> {
        let troubles = || self.members.iter().filter_map(|member| Some((member, member.trouble.as_ref()?)));
        if troubles().all(|(_, (since, _))| now < since.after_ms(TROUBLE_MS)) {
            return Ok(());
        }
        let named =
            troubles().map(|(member, (_, why))| format!("node {} ({}) {why}", member.node, member.addr));
        Err(Error::new(ErrorKind::Failed, named.collect::<Vec<_>>().join("; and ")))
    }

    /// Chooses the next stage, once all members that are not skipped have finished their search.
    fn judge_round(&mut self, now: Instant) -> Result<Step, Error> {
        let all = self.members.iter().filter_map(Member::findings).fold(Findings::default(), sum);
        let Findings { records, open, latest, reap_ms, .. } = all;
        let (copies, is_whole) = (all.copies + all.hints, self.members.iter().all(|member| !member.is_out));
        let next = match self.stage {
            _ if copies > 0 || self.round.is_marked => Stage::Keys,
            stage if !is_whole => stage,
            Stage::Keys if self.keyspace.id.is_strong() && !self.planted.is(Mutant::SealBeforeRecords) => {
                Stage::Marking
            }
            Stage::Marking => Stage::Closing(latest),
            Stage::Closing(until) if open.is_none() => Stage::Records(latest.max(until)),
            Stage::Keys | Stage::Records(_) if records == 0 => Stage::Rewrite,
            stage @ (Stage::Keys | Stage::Closing(_) | Stage::Records(_) | Stage::Rewrite) => stage,
        };
        let is_waiting = next == self.stage && (copies + records > 0 || !is_whole);
        if self.round.has_deleted && self.round.number > 1 && next == self.stage {
            self.count_setback()?;
        }
        self.enter(next, now)?;
        self.doing = match next {
            Stage::Keys => Doing::Reaping { copies, reap_ms },
            Stage::Marking | Stage::Closing(_) | Stage::Records(_) => Doing::Records { records },
            Stage::Rewrite => return Ok(self.ask_members()),
        };
        self.check_progress(now, &all)?;
        // Pause for four times as long as the round took, so that searching takes a small share of the nodes' time.
        let rest_ms = (4 * now.micros_since(self.round.began) / 1000).max(reap_ms / 100);
        let rest_ms = if is_waiting { rest_ms.clamp(REST_MS.0, REST_MS.1) } else { POLL_MS.0 };
        Ok(self.next_round(now, rest_ms))
    }

    /// Fails if the number of keys, hints and records that the rounds find has not fallen for too long.
    fn check_progress(&mut self, now: Instant, all: &Findings) -> Result<(), Error> {
        let count = all.copies + all.hints + all.records;
        if count < self.least.0 {
            self.least = (count, now);
        }
        let waited_ms = now.micros_since(self.least.1) / 1000;
        let text = match (self.stage, all.open) {
            (Stage::Closing(_), Some(id)) if waited_ms > OPEN_TRANSACTION_MS => format!(
                "the transaction {id} is not finished, and its record may hold the keys; if it is prepared, commit or \
                 abort it: see `gtstore tx list`"
            ),
            _ if waited_ms <= all.reap_ms.saturating_mul(2).saturating_add(PATIENCE_MS) => return Ok(()),
            _ if count == 0 => WRITTEN.to_owned(),
            _ => {
                let held = self.members.iter().filter_map(|member| {
                    let Findings { copies, hints, records, .. } = member.findings()?;
                    let text =
                        format!("node {}: keys {copies}, hints {hints}, records {records}", member.node);
                    (copies + hints + records > 0).then_some(text)
                });
                let cause = self.undeleted.as_ref().map(|why| format!("a delete failed: {why}"));
                format!(
                    "nothing was reaped for {} s ({}); {}",
                    waited_ms / 1000,
                    held.collect::<Vec<_>>().join("; "),
                    cause.as_deref().unwrap_or("see `gtstore health`, and stop what writes the keys")
                )
            }
        };
        Err(Error::new(ErrorKind::Failed, text))
    }

    fn judge_rewrite(&mut self, now: Instant) -> Result<Step, Error> {
        self.check_members(now)?;
        let (mut nodes, mut bytes, mut is_disturbed) = (Vec::new(), 0, self.round.is_marked);
        for Member { node, addr, state, trouble, .. } in &self.members {
            match *state {
                Some(State::Rewritten { position, at }) if trouble.is_none() => {
                    nodes.push(ErasedNode { node: *node, addr: addr.clone(), position, at });
                }
                Some(State::Rewriting(left)) => bytes += left,
                Some(State::Rewritten { .. }) | None => {}
                Some(
                    State::Selected(_)
                    | State::Busy
                    | State::Searching(_)
                    | State::Searched { .. }
                    | State::Disturbed,
                ) => {
                    is_disturbed = true;
                }
            }
        }
        if is_disturbed {
            self.enter(Stage::Keys, now)?;
            return Ok(self.next_round(now, POLL_MS.0));
        }
        self.doing = Doing::Rewriting { bytes };
        if nodes.len() < self.members.len() {
            return Ok(Step::Pause(POLL_MS.1));
        }
        let receipt = self.receipt(nodes);
        Ok(self.end(Ok(receipt)))
    }

    fn enter(&mut self, stage: Stage, now: Instant) -> Result<(), Error> {
        if std::mem::replace(&mut self.stage, stage) == stage {
            return Ok(());
        }
        self.least = (u64::MAX, now);
        if stage == Stage::Keys { self.count_setback() } else { Ok(()) }
    }

    fn count_setback(&mut self) -> Result<(), Error> {
        self.setbacks += 1;
        if self.setbacks > SETBACKS_MAX { Err(Error::new(ErrorKind::Failed, WRITTEN)) } else { Ok(()) }
    }

    fn next_round(&mut self, now: Instant, rest_ms: u64) -> Step {
        let (number, began) = (self.round.number + 1, now.after_ms(rest_ms));
        self.round = Round { number, began, is_marked: false, has_deleted: false };
        self.members.iter_mut().for_each(|member| (member.state, member.is_out) = (None, false));
        Step::Pause(rest_ms)
    }

    fn receipt(&self, nodes: Vec<ErasedNode>) -> Receipt {
        let name = |name: &Key| match self.planted.is(Mutant::ReceiptNamesKey) {
            true => String::from_utf8_lossy(name).into_owned(),
            false => salted(&self.salt, name),
        };
        // Node ids count up from 1, so the range up to `last` includes former members that the table no longer lists.
        let last = self.table.members.keys().next_back().copied().unwrap_or_default();
        let is_former = |node: &NodeId| nodes.iter().all(|erased| erased.node != *node);
        Receipt {
            cluster_id: self.table.cluster_id,
            epoch: self.table.epoch,
            keyspace: self.keyspace.name.clone(),
            salt: self.salt.clone(),
            keys: self.erasure.keys.iter().map(name).collect(),
            prefixes: self.erasure.prefixes.iter().map(name).collect(),
            deleted: self.deleted,
            former_nodes: (1..=last.0).map(NodeId).filter(is_former).collect(),
            nodes,
        }
    }

    fn end(&mut self, result: Result<Receipt, Error>) -> Step {
        self.calling(self.farewells(), Awaited::End(result))
    }

    /// The calls that end the erasure on each member. A member that gets none forgets the erasure by itself.
    fn farewells(&self) -> Vec<Call> {
        let told = self.members.iter().filter(|member| member.state.is_some());
        told.map(|member| member.call(self.id, Ask::End)).collect()
    }

    fn calling(&mut self, calls: Vec<Call>, awaited: Awaited) -> Step {
        self.awaited = awaited;
        Step::Call(calls)
    }

    fn item(&self, key: Key) -> Item {
        Item::new(&self.keyspace.name, key)
    }
}

const WRITTEN: &str =
    "the keys are written again and again, or nodes keep restarting; stop what uses the keys";

fn sum(all: Findings, one: Findings) -> Findings {
    Findings {
        copies: all.copies.saturating_add(one.copies),
        hints: all.hints.saturating_add(one.hints),
        records: all.records.saturating_add(one.records),
        open: all.open.or(one.open),
        latest: all.latest.max(one.latest),
        reap_ms: all.reap_ms.max(one.reap_ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{self, MemberState, Slot};
    use crate::types::{ClusterId, DiskUuid, Incarnation};
    use crate::wire::client::erasure::Reply;

    #[test]
    fn an_erasure_fails_if_a_blocked_member_with_a_newer_table_dies() {
        let (mut table, node) = (Table::new(ClusterId(1), 1, 1), NodeId(1));
        let (addr, zone, state) = ("n1".to_owned(), String::new(), MemberState::Normal);
        table.members.insert(node, ring::Member { addr, disk_uuid: DiskUuid(1), zone, weight: 100, state });
        table.sectors[0].slots = vec![Slot::Settled(node)];
        let (mut now, erasure) = (Instant(0), Erasure::prefix("a"));
        let mut eraser = Eraser::new((table, "default"), erasure, [1, 2], now, Planted::NONE).unwrap();
        eraser.step(now, Vec::new());

        let (mark, obstacle) = ((Incarnation(1), 1), Some("full".to_owned()));
        let blocked = Reply { node, epoch: Epoch(9), mark, obstacle, state: State::Selected(1) };
        let mut outcomes = vec![Ok(Answer::Told(blocked.message()))];
        let error = loop {
            assert!(now < Instant(0).after_ms(2 * TROUBLE_MS), "it waits for ever");
            match eraser.step(now, std::mem::take(&mut outcomes)) {
                Step::Call(calls) => {
                    outcomes.resize_with(calls.len(), || Err(Error::new(ErrorKind::Timeout, "dead")));
                }
                Step::Pause(ms) => now = now.after_ms(ms),
                Step::Done(result) => break result.unwrap_err(),
            }
        };
        assert!(error.text.contains("node 1 (n1) is away"), "{error}");
    }
}
