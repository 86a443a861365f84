//! The loans of a session's pops, from the request until the client has the reply (`docs/design/loans.md`).
//!
//! ```text
//! asked --the reply--> sent --the client sends more, or has acknowledged it--> spare --overwritten by the next pop
//!   |                   '--the connection ends without that--> returned          '--or released
//!   '--an unknown outcome--> returned
//! ```
//! This file only reaches verdicts. [`settle`](crate::redis::settle) sends them.

use super::multi::Multi;
use super::state::{Context, ReplyMode, Session, Stage};
use crate::limits::{
    LOAN_ACK_DELAY_MS, LOAN_CHECK_MS, LOAN_EXPOSED_KEPT_MS, LOAN_EXPOSED_MS, LOAN_KEPT_MS, LOAN_RENEWED_MS,
    LOAN_TRUSTED_BYTES,
};
use crate::redis::run::Database;
use crate::redis::settle::{Place, Settlement};
use bytes::Bytes;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::splitmix::SplitMix;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId};
use gtstore_values::call::Call;
use gtstore_values::loans::{LoanId, Verdict, popped_key, suits};
use gtstore_values::reply::{Fate, Reply};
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
    /// Whether the node is about to stop, so that no pop may start.
    pub(super) is_winding_down: bool,
    pub(super) planted: Planted,
}

/// The loans of one session.
#[derive(Debug, Default)]
pub(super) struct Loans {
    asked: VecDeque<Asked>,
    sent: VecDeque<Sent>,
    /// Loans whose replies have arrived, oldest first. Each is kept for a moment, in case a pop overwrites it.
    spare: VecDeque<Loan>,
    /// The bytes of replies that the connection has been given.
    pub(super) given_bytes: u64,
    /// How many of those the client's machine had acknowledged at the last check.
    acknowledged_bytes: u64,
    /// The earliest time for the next check.
    check_at: Instant,
    /// When the loans that are asked or sent were last renewed.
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
    keys: SmallVec<[Bytes; 2]>,
    /// The pop's position among the commands of its MULTI, or 0.
    position: usize,
    since: Instant,
    /// The spare loan whose slot the pop uses.
    earlier: Option<Loan>,
}

#[derive(Debug)]
struct Loan {
    place: Place,
    serial: u64,
    /// When its reply was written, or was acknowledged after a delay.
    since: Instant,
}

/// A loan whose reply is on its way to the client.
#[derive(Debug)]
struct Sent {
    loan: Loan,
    /// Where the reply ends among the bytes of the connection; `u64::MAX` until it is written.
    end: u64,
    /// There is a sign that the reply may not arrive: the client had hung up, or its machine has been slow to
    /// acknowledge. A reset alone is no such sign, because some clients close every connection with one.
    is_doubted: bool,
    /// Another node has failed at about the time of the reply. A worker that has tried to note its job there drops the
    /// job, and closes its other connections. So only a further request, or a long time, proves this delivery.
    is_exposed: bool,
    /// The client has sent something since the reply was given to its connection.
    is_followed: bool,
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

    /// Takes what the kernel says of a session's connection: the bytes that are unacknowledged, or `None` if it is gone.
    pub(super) fn on_check(&mut self, session: &mut Session, unacknowledged: Option<usize>, now: Instant) {
        let is_ending = session.has_hung_up || session.stage == Stage::Killed;
        let loans = &mut session.loans;
        let Some(bytes) = unacknowledged else {
            for Sent { loan, end, is_doubted, is_exposed, .. } in loans.sent.drain(..) {
                let is_lost = (is_doubted || is_exposed || end > loans.given_bytes)
                    && !self.planted.is(Mutant::ReleaseUndelivered);
                self.settle(loan, if is_lost { Verdict::Return } else { Verdict::Release }, now);
            }
            return;
        };
        loans.acknowledged_bytes = loans.given_bytes.saturating_sub(bytes as u64);
        let is_over = |sent: &mut Sent| {
            let is_watched =
                sent.is_exposed && !is_ending && now < sent.loan.since.after_ms(LOAN_EXPOSED_KEPT_MS);
            sent.end <= loans.acknowledged_bytes && !is_watched
        };
        while let Some(Sent { loan, is_doubted, is_exposed, .. }) = loans.sent.pop_front_if(is_over) {
            match is_exposed && is_ending {
                true => self.settle(loan, Verdict::Return, now),
                false => {
                    loans.spare.push_back(Loan { since: if is_doubted { now } else { loan.since }, ..loan })
                }
            }
        }
        let is_late = |sent: &&mut Sent| is_ending || now >= sent.loan.since.after_ms(LOAN_ACK_DELAY_MS);
        loans.sent.iter_mut().take_while(is_late).for_each(|sent| sent.is_doubted = true);
        let waited_ms = loans.sent.front().map(|sent| now.micros_since(sent.loan.since) / 1000);
        loans.check_at =
            waited_ms.map_or(now, |ms| now.after_ms((ms / 4).clamp(LOAN_CHECK_MS.0, LOAN_CHECK_MS.1)));
    }
}

impl Loans {
    /// The client has sent something. A client that waits for its replies has then got them.
    #[inline]
    pub(super) fn on_input(&mut self) {
        let Some(first) = self.sent.front() else { return };
        if first.is_doubted || self.given_bytes - self.acknowledged_bytes > LOAN_TRUSTED_BYTES {
            let given = self.sent.iter_mut().filter(|sent| sent.end <= self.given_bytes);
            return given.for_each(|sent| (sent.is_followed, sent.is_exposed) = (true, false));
        }
        while let Some(sent) = self.sent.pop_front_if(|it| it.end <= self.given_bytes) {
            self.spare.push_back(sent.loan);
        }
    }

    /// Whether the connection must stay open, so that the kernel can tell what has arrived.
    pub(super) fn await_delivery(&self) -> bool {
        !(self.asked.is_empty() && self.sent.is_empty())
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.await_delivery() && self.spare.is_empty() && !self.is_counted
    }
}

/// The client has closed its side. If a reply has crossed that close, the client's kernel resets the connection, maybe
/// before the first check. With TLS that proves nothing, since some clients say goodbye and then always reset.
pub(super) fn on_end_of_input(session: &mut Session) {
    session.loans.check_at = Instant(0);
    if !session.caller.as_ref().is_some_and(|caller| caller.line().is_encrypted) {
        session.loans.sent.iter_mut().for_each(|sent| sent.is_doubted = true);
    }
}

/// Whether a command must not start, because it pops and the node is about to stop. Other commands go on, since a worker
/// may have to note the job that it has just got.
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
    if !call.spec.flags.has(Flags::POPS) || cx.session.choices.replies != ReplyMode::On {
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
pub(super) fn land(cx: &mut Context<'_>, reply: &Reply) {
    let Some(mut asked) = cx.session.loans.asked.pop_front() else { return };
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    let keyspace = cx.host.table().and_then(|table| table.keyspace(asked.database.keyspace())).map(|it| it.0);
    let mut earlier = asked.earlier.take();
    match (popped_key(&asked.keys, reply).filter(|key| suits(key)).zip(keyspace), reply) {
        (Some((key, keyspace)), _) => {
            let overwritten = earlier.take_if(|it| it.place.keyspace == keyspace && it.place.key == key);
            // The copy does not keep a whole receive buffer alive.
            let new = || Place { keyspace, key: Bytes::copy_from_slice(key), slot: asked.id.slot };
            let loan = Loan {
                place: overwritten.map_or_else(new, |it| it.place),
                serial: asked.id.serial,
                since: now,
            };
            loans.sent.push_back(Sent {
                loan,
                end: u64::MAX,
                is_doubted: cx.session.has_hung_up,
                is_exposed: false,
                is_followed: false,
            });
        }
        // The slot is not used again, because the pop may still take effect, and would overwrite a later loan.
        (None, Reply::Error(error)) => {
            if let Some(keyspace) = keyspace.filter(|_| error.fate == Fate::Unknown) {
                lender.settle_asked(&asked, keyspace, Verdict::Return(asked.id.serial), now);
            }
        }
        (None, _) => loans.spare.extend(earlier.take()),
    }
    earlier.into_iter().for_each(|earlier| lender.settle(earlier, Verdict::Release, now));
}

/// Takes the reply to a job that has had all pops in flight: an attempt at a blocking pop, or an EXEC.
#[inline]
pub(super) fn land_all(cx: &mut Context<'_>, reply: &Reply, is_exec: bool) {
    while let Some(position) = cx.session.loans.asked.front().map(|asked| asked.position) {
        match reply {
            Reply::Array(replies) if is_exec => land(cx, replies.get(position).unwrap_or(&Reply::Nil)),
            _ => land(cx, reply),
        }
    }
}

/// Notes that the replies of the pops that have landed are in the session's output. Those that the session has
/// withheld never get an end, and so never count as delivered.
#[inline]
pub(super) fn note_written(cx: &mut Context<'_>) {
    let (session, now) = (&mut *cx.session, cx.now.mono);
    let end = session.loans.given_bytes + session.out.len() as u64;
    if session.choices.replies == ReplyMode::On {
        let unwritten = session.loans.sent.iter_mut().rev().take_while(|sent| sent.end == u64::MAX);
        return unwritten.for_each(|sent| sent.end = end);
    }
    while let Some(sent) = session.loans.sent.pop_back_if(|sent| sent.end == u64::MAX) {
        cx.shared.lender.settle(sent.loan, Verdict::Return, now);
    }
}

/// Reaches the verdicts that are due, after the session has run. Returns when it must run again for its loans.
#[inline]
pub(super) fn tend(cx: &mut Context<'_>) -> Option<Instant> {
    if cx.session.loans.is_empty() {
        return None;
    }
    if cx.session.pipeline.is_empty() {
        // These pops were dropped before they ran.
        land_all(cx, &Reply::SYNTAX, false);
    }
    if cx.session.is_let_go && !cx.shared.lender.planted.is(Mutant::ReleaseAfterLapse) {
        // Even if a reply has arrived, what its worker does next may have failed with this node.
        for Sent { loan, .. } in cx.session.loans.sent.drain(..) {
            cx.shared.lender.settle(loan, Verdict::Return, cx.now.mono);
        }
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

/// Has the kernel asked about the sent replies if that is due, or else returns when it will be.
fn plan_check(cx: &mut Context<'_>, is_closing: bool) -> Option<Instant> {
    let (loans, now) = (&mut cx.session.loans, cx.now.mono);
    let first = loans.sent.front()?;
    let due = loans.check_at.max(if is_closing || first.is_followed {
        now
    } else {
        first.loan.since.after_ms(LOAN_KEPT_MS)
    });
    // The connection of a killed session is closed at the end of this turn.
    let is_due = due <= now || cx.session.stage == Stage::Killed;
    if !is_due {
        return Some(due);
    }
    let lender = &mut cx.shared.lender;
    lender.unchecked.extend((lender.unchecked.last() != Some(&cx.session.conn)).then_some(cx.session.conn));
    // A connection that was opened after the failure is not that of a worker which the failure has met.
    let failure = cx.host.last_failure_of_peer(now).filter(|&at| cx.session.opened <= at);
    let exposed_until = failure.filter(|_| !lender.planted.is(Mutant::ReleaseExposed));
    for sent in &mut loans.sent {
        let is_exposed = exposed_until.is_some_and(|at| sent.loan.since <= at.after_ms(LOAN_EXPOSED_MS));
        sent.is_exposed |= is_exposed && !sent.is_followed;
    }
    None
}

/// Renews the loans whose replies have long been on their way, if that is due, and returns when it is due next.
fn renew(cx: &mut Context<'_>) -> Option<Instant> {
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    let oldest =
        loans.sent.front().map(|sent| sent.loan.since).or(loans.asked.front().map(|asked| asked.since))?;
    let due = oldest.max(loans.renewed_at).after_ms(LOAN_RENEWED_MS);
    if now < due || lender.planted.is(Mutant::LetLoanLapse) {
        return Some(due).filter(|&due| now < due);
    }
    for Sent { loan: Loan { place, serial, .. }, .. } in &loans.sent {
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
