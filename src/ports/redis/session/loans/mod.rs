//! The loans of a session's pops, from the request until the client has the reply (`docs/design/loans.md`).
//!
//! ```text
//! asked --the reply--> on its way --it has arrived--> spare --overwritten by the next pop
//!   |                   '--it may be lost--> returned   '--or released
//!   '--an unknown outcome--> returned
//! ```
//! [`deliveries`] judges what has arrived. This file reaches the verdicts, and [`settle`](crate::redis::settle) sends
//! them.

mod deliveries;

use super::multi::Multi;
use super::state::{Context, ReplyMode, Session, Stage, Then};
use crate::limits::{LOAN_KEPT_MS, LOAN_RENEWED_MS};
use crate::redis::run::Database;
use crate::redis::settle::{Place, Settlement};
use bytes::Bytes;
use deliveries::{Deliveries, Fate, Loan};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::splitmix::SplitMix;
use gtstore_protocol::transport::Delivery;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId};
use gtstore_values::call::Call;
use gtstore_values::loans::{LoanId, Verdict, popped_key, suits};
use gtstore_values::reply::{self, Reply};
use gtstore_values::table::{Flags, Own};
use smallvec::SmallVec;
use std::collections::VecDeque;

/// What the loans of all sessions share.
#[derive(Debug, Default)]
pub(super) struct Lender {
    /// Slots begin at a random number, so that those of two nodes, or of two runs of one node, differ.
    last_slot: u64,
    last_serial: u64,
    /// The verdicts that the port has not taken yet.
    pub(super) settlements: Vec<Settlement>,
    /// Whether a pop has started since the port took them. They can then share its batch.
    pub(super) has_popped: bool,
    /// The connections about which the kernel is to be asked at the end of this turn.
    pub(super) unchecked: Vec<ConnId>,
    /// How many sessions have loans.
    pub(super) borrowers: usize,
    /// Whether the node will soon be unable to settle loans, so that no pop may start.
    pub(super) is_winding_down: bool,
    pub(super) planted: Planted,
}

/// The loans of one session.
#[derive(Debug, Default)]
pub(super) struct Loans {
    asked: VecDeque<Asked>,
    /// The loans whose replies have come from the leader, and are not in the session's output yet.
    unwritten: Vec<Loan>,
    deliveries: Deliveries,
    /// Loans whose replies have arrived, oldest first. Each is kept for a moment, in case a pop overwrites it.
    spare: VecDeque<Loan>,
    /// When the loans that are asked or on their way were last renewed.
    renewed_at: Instant,
    /// Whether a pop has started since the session was last tended.
    has_popped: bool,
    /// Whether the session counts among the [borrowers](Lender::borrowers).
    is_counted: bool,
}

/// A pop that is in flight.
#[derive(Debug)]
struct Asked {
    id: LoanId,
    database: Database,
    keys: SmallVec<Bytes, 2>,
    /// The pop's position among the commands of its MULTI, or 0.
    position: usize,
    since: Instant,
    /// The spare loan whose slot the pop uses.
    earlier: Option<Loan>,
}

impl Lender {
    pub(super) fn new(run_id: u128) -> Self {
        Self { last_slot: SplitMix((run_id ^ run_id >> 64) as u64).draw() >> 1, ..Self::default() }
    }

    fn settle(&mut self, Loan { place, serial, .. }: Loan, verdict: fn(u64) -> Verdict, now: Instant) {
        self.settlements.push(Settlement { place, verdict: verdict(serial), since: now });
    }

    /// Reaches a verdict on a pop that may have taken elements from any of its keys.
    fn settle_asked(&mut self, asked: &Asked, keyspace: KeyspaceId, verdict: Verdict, now: Instant) {
        for key in asked.keys.iter().filter(|key| suits(key)) {
            let place = Place { keyspace, key: Bytes::copy_from_slice(key), slot: asked.id.slot };
            self.settlements.push(Settlement { place, verdict, since: now });
        }
    }

    /// Takes what the kernel says of a session's connection.
    pub(super) fn on_check(&mut self, session: &mut Session, delivery: Delivery, now: Instant) {
        let (is_ending, loans) = (session.has_hung_up || session.stage == Stage::Killed, &mut session.loans);
        loans.deliveries.on_check(delivery, is_ending, now, |fate| match fate {
            Fate::MayBeLost(loan) if !self.planted.is(Mutant::ReleaseUndelivered) => {
                self.settle(loan, Verdict::Return, now);
            }
            Fate::Arrived(loan) | Fate::MayBeLost(loan) => loans.spare.push_back(loan),
        });
    }
}

impl Loans {
    /// The client has sent something. `is_unanswered` says whether it has an earlier request in flight.
    #[inline]
    pub(super) fn on_input(&mut self, is_unanswered: bool) {
        self.deliveries.on_input(is_unanswered, |loan| self.spare.push_back(loan));
    }

    /// The client has closed its side, so the kernel must be asked while it still knows.
    pub(super) fn on_end_of_input(&mut self) {
        self.deliveries.hurry();
    }

    /// The response to an HTTP request has all the replies of its session.
    pub(super) fn on_response(&mut self) {
        self.spare.extend(self.deliveries.take_all());
    }

    /// The connection has been given this many further bytes of replies.
    #[inline]
    pub(super) fn on_output(&mut self, bytes: usize) {
        self.deliveries.given_bytes += bytes as u64;
    }

    /// Whether the connection must stay open, so that the kernel can tell what has arrived.
    pub(super) fn await_delivery(&self) -> bool {
        !(self.asked.is_empty() && self.unwritten.is_empty() && self.deliveries.is_empty())
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.await_delivery() && self.spare.is_empty() && !self.is_counted
    }
}

/// Whether a command must not start, because it pops and the node is winding down. Other commands go on, since a
/// worker may have to note the job that it has just got.
#[inline]
pub(super) fn holds_back(cx: &Context<'_>, call: &Call) -> bool {
    let pops = |call: &Call| call.spec.flags.has(Flags::POPS);
    cx.shared.lender.is_winding_down
        && match &cx.session.multi {
            Some(Multi::Queues(queue)) => {
                call.spec.own() == Some(Own::Exec) && queue.calls.iter().any(|it| pops(&it.call))
            }
            Some(Multi::Doomed) => false,
            None => pops(call),
        }
}

/// Gives a command that is about to start the id of a loan, if it is a pop whose elements are to be kept. `position`
/// is its place in its MULTI, and `database` is needed if that is not the session's.
#[inline]
pub(super) fn lend(cx: &mut Context<'_>, call: &mut Call, (database, position): (Option<&Database>, usize)) {
    if !call.spec.flags.has(Flags::POPS) || cx.session.choices.replies == ReplyMode::Off {
        return;
    }
    let (database, lender) = (database.unwrap_or(&cx.session.choices.database), &mut cx.shared.lender);
    let keyspace = cx.host.table().and_then(|table| Some((table, table.keyspace(database.keyspace())?.0)));
    if !keyspace.is_some_and(|(table, id)| table.returns_pops(id))
        || lender.planted.is(Mutant::PopWithoutLoan)
    {
        return;
    }
    let loans = &mut cx.session.loans;
    let earlier = loans.spare.pop_back();
    lender.last_slot += u64::from(earlier.is_none());
    lender.last_serial = (lender.last_serial + 1).max(cx.now.wall.0 << 12);
    let slot = earlier.as_ref().map_or(lender.last_slot, |earlier| earlier.place.slot);
    let (id, keys) = (LoanId { slot, serial: lender.last_serial }, call.keys().cloned().collect());
    loans.asked.push_back(Asked {
        id,
        database: database.clone(),
        keys,
        position,
        since: cx.now.mono,
        earlier,
    });
    (call.loan, loans.has_popped, lender.has_popped) = (Some(id), true, true);
}

/// Takes the reply to the oldest pop that has a loan. [`note_written`] must follow once the reply is encoded.
pub(super) fn on_reply(cx: &mut Context<'_>, reply: &Reply) {
    let Some(mut asked) = cx.session.loans.asked.pop_front() else { return };
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    let keyspace = cx.host.table().and_then(|table| table.keyspace(asked.database.keyspace())).map(|it| it.0);
    let mut earlier = asked.earlier.take();
    match (popped_key(&asked.keys, reply).filter(|key| suits(key)).zip(keyspace), reply) {
        (Some((key, keyspace)), _) => {
            let overwritten = earlier.take_if(|it| it.place.keyspace == keyspace && it.place.key == key);
            // The copy does not keep a whole receive buffer alive.
            let new = || Place { keyspace, key: Bytes::copy_from_slice(key), slot: asked.id.slot };
            let place = overwritten.map_or_else(new, |it| it.place);
            loans.unwritten.push(Loan { place, serial: asked.id.serial, since: now });
        }
        // The slot is not used again, because the pop may still take effect, and would overwrite a later loan.
        (None, Reply::Error(error)) => {
            if let Some(keyspace) = keyspace.filter(|_| error.fate == reply::Fate::Unknown) {
                lender.settle_asked(&asked, keyspace, Verdict::Return(asked.id.serial), now);
            }
        }
        (None, _) => loans.spare.extend(earlier.take()),
    }
    earlier.into_iter().for_each(|earlier| lender.settle(earlier, Verdict::Release, now));
}

/// Takes the reply to an EXEC, of whose commands `count` have a loan.
#[inline]
pub(super) fn on_exec(cx: &mut Context<'_>, count: usize, reply: &Reply) {
    for _ in 0..count {
        let Some(position) = cx.session.loans.asked.front().map(|asked| asked.position) else { return };
        match reply {
            Reply::Array(replies) => on_reply(cx, replies.get(position).unwrap_or(&Reply::Nil)),
            _ => on_reply(cx, reply),
        }
    }
}

/// Notes that the replies to the pops are in the session's output, unless the session withholds its replies. This
/// waits while replies are deferred behind a PUBLISH, since those of the pops may be among them.
#[inline]
pub(super) fn note_written(cx: &mut Context<'_>) {
    if matches!(cx.session.pipeline.first_then(), Some(Then::Deferred))
        && !cx.host.is_planted(Mutant::DeliverHeldPop)
    {
        return;
    }
    let Session { loans, out, choices, has_hung_up, .. } = &mut *cx.session;
    for loan in loans.unwritten.drain(..) {
        match choices.replies {
            ReplyMode::Off => cx.shared.lender.settle(loan, Verdict::Return, cx.now.mono),
            ReplyMode::On | ReplyMode::Skip(_) => loans.deliveries.push(loan, out.len(), *has_hung_up),
        }
    }
}

/// Reaches the verdicts that are due, after the session has run. Returns when it must run again for its loans.
#[inline]
pub(super) fn tend(cx: &mut Context<'_>) -> Option<Instant> {
    if cx.session.loans.is_empty() {
        return None;
    }
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    if cx.session.pipeline.is_empty() {
        // These pops were dropped before they ran, and these replies before they were written.
        loans.spare.extend(loans.asked.drain(..).filter_map(|asked| asked.earlier));
        loans.unwritten.drain(..).for_each(|loan| lender.settle(loan, Verdict::Return, now));
    }
    if cx.session.is_let_go && !lender.planted.is(Mutant::ReleaseAfterLapse) {
        // Even if a reply has arrived, what its worker does next may have failed with this node.
        loans.deliveries.take_all().for_each(|loan| lender.settle(loan, Verdict::Return, now));
    }
    let is_closing = cx.session.has_hung_up || cx.session.stage != Stage::Open;
    let due =
        [release_spare(cx, is_closing), plan_check(cx, is_closing), renew(cx)].into_iter().flatten().min();
    let (lender, loans) = (&mut cx.shared.lender, &mut cx.session.loans);
    let has_loans = loans.await_delivery() || !loans.spare.is_empty();
    lender.borrowers = lender.borrowers + usize::from(has_loans) - usize::from(loans.is_counted);
    loans.is_counted = has_loans;
    due
}

/// Releases the spare loans that no pop is likely to overwrite soon, and returns when the next one is due.
fn release_spare(cx: &mut Context<'_>, is_closing: bool) -> Option<Instant> {
    let (loans, now) = (&mut cx.session.loans, cx.now.mono);
    let are_all_due = std::mem::take(&mut loans.has_popped) || is_closing || cx.shared.lender.is_winding_down;
    while let Some(loan) =
        loans.spare.pop_front_if(|it| are_all_due || now >= it.since.after_ms(LOAN_KEPT_MS))
    {
        cx.shared.lender.settle(loan, Verdict::Release, now);
    }
    loans.spare.front().map(|loan| loan.since.after_ms(LOAN_KEPT_MS))
}

/// Has the replies on their way checked at the end of this turn if that is due, or else returns when it will be. The
/// check must know of a node that has failed meanwhile.
fn plan_check(cx: &mut Context<'_>, is_closing: bool) -> Option<Instant> {
    let (lender, session, now) = (&mut cx.shared.lender, &mut *cx.session, cx.now.mono);
    let due = session.loans.deliveries.check_at(is_closing)?;
    // The connection of a killed session is closed at the end of this turn.
    if now < due && session.stage != Stage::Killed {
        return Some(due);
    }
    lender.unchecked.extend((lender.unchecked.last() != Some(&session.conn)).then_some(session.conn));
    if let Some(at) = cx.host.last_failure_of_peer(now).filter(|&at| session.opened <= at)
        && !lender.planted.is(Mutant::ReleaseExposed)
    {
        session.loans.deliveries.on_failure(at);
    }
    None
}

/// Renews the loans whose replies have long been on their way, if that is due, and returns when it is due next.
fn renew(cx: &mut Context<'_>) -> Option<Instant> {
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    let mut popped = loans.deliveries.loans().chain(&loans.unwritten).peekable();
    let oldest = popped.peek().map(|loan| loan.since).or(loans.asked.front().map(|asked| asked.since))?;
    let due = oldest.max(loans.renewed_at).after_ms(LOAN_RENEWED_MS);
    if now < due || lender.planted.is(Mutant::LetLoanLapse) {
        return Some(due).filter(|&due| now < due);
    }
    for Loan { place, serial, .. } in popped {
        lender.settlements.push(Settlement {
            place: place.clone(),
            verdict: Verdict::Renew(*serial),
            since: now,
        });
    }
    for asked in &mut loans.asked {
        asked.earlier.take().into_iter().for_each(|earlier| lender.settle(earlier, Verdict::Release, now));
        if let Some((keyspace, _)) =
            cx.host.table().and_then(|table| table.keyspace(asked.database.keyspace()))
        {
            lender.settle_asked(asked, keyspace, Verdict::Renew(asked.id.serial), now);
        }
    }
    loans.renewed_at = now;
    Some(now.after_ms(LOAN_RENEWED_MS))
}
