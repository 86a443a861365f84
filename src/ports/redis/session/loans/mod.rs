//! The loans of a session's pops, from the request until the client has the reply (`docs/design/loans.md`).
//!
//! ```text
//! asked --the reply--> on its way --a sign that the client has it--> final --overwritten by a pop, or released
//!   |                   |  '--it has arrived at Celery or RQ--> held --^
//!   '-------------------'--the client cannot have it--> returned <--' after a failure
//! ```
//! [`deliveries`] judges what has arrived, and [`tending`] does what is due after the session has run.
//! [`releases`] sends the verdicts on final loans, and [`settle`](crate::redis::settle) all others.

mod deliveries;
mod releases;
mod tending;

pub(super) use tending::tend;

use super::multi::Multi;
use super::state::{Context, ReplyMode, Session, Stage, Then};
use crate::limits::{LOAN_ACK_DELAY_MS, LOANS_PER_CONNECTION_MAX};
use crate::redis::run::Database;
use crate::redis::settle::{Basis, Place, Settlement};
use bytes::Bytes;
use deliveries::{Deliveries, Fate};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::splitmix::SplitMix;
use gtstore_protocol::transport::Delivery;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId};
use gtstore_values::call::Call;
use gtstore_values::loans::{LoanId, SLOTS_PER_LEASE, Verdict, popped_key, suits};
use gtstore_values::reply::{self, Reply};
use gtstore_values::table::{Flags, Own};
use slab::Slab;
use smallvec::SmallVec;
use std::collections::VecDeque;

/// What the loans of all sessions share.
#[derive(Debug, Default)]
pub(super) struct Lender {
    /// Leases begin at a random slot, so that those of two nodes, or of two runs of one node, differ.
    last_lease: u64,
    last_serial: u64,
    /// The verdicts that the port has not taken yet.
    pub(super) settlements: Vec<Settlement>,
    /// Whether a pop has started since the port took them. They can then share its batch.
    pub(super) has_popped: bool,
    releases: Slab<releases::Releases>,
    /// The connections about which the kernel is to be asked at the end of this turn.
    pub(super) unchecked: Vec<ConnId>,
    /// How many sessions have loans.
    borrowers: usize,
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
    /// Loans whose replies have arrived, and that wait for the client's next step. The oldest is first.
    held: VecDeque<Loan>,
    /// How many of the first `held` loans are from the time at which another node has failed.
    exposed: usize,
    /// Loans that are final. Those that no pop overwrites in the session's next run are released.
    finals: Vec<Loan>,
    /// How many jobs with releases are in flight. The session's replies wait for them.
    pub(super) releasing: usize,
    /// The last slot that the session has begun to use, and the earlier ones that it may use again.
    last_slot: u64,
    free_slots: Vec<u64>,
    /// The most bytes that the keys of one pop have had.
    key_bytes: usize,
    renewed_at: Instant,
    /// When the connection of a killed session is reset, unless its replies have arrived by then.
    reset_at: Option<Instant>,
    /// Replies that are on their way have been given up, so the connection must drop them.
    pub(super) needs_reset: bool,
    /// Whether the session counts among the [borrowers](Lender::borrowers).
    is_counted: bool,
}

/// A loan that this node has to settle.
#[derive(Debug)]
struct Loan {
    place: Place,
    serial: u64,
    /// When its reply was made. For a loan that is held: when the reply was seen to have arrived.
    since: Instant,
    hold: Hold,
}

/// What a loan waits for once its reply has arrived. It waits only for a while.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Hold {
    No,
    /// The connection's next command. Celery notes its job over another connection before that.
    UntilCommand,
    /// A command on the source of the move, or on this target. RQ sends others before it has noted its job.
    UntilUse(Bytes),
}

/// A pop that is in flight.
#[derive(Debug)]
struct Asked {
    id: LoanId,
    database: Database,
    /// The keys from which it may take elements.
    keys: SmallVec<Bytes, 2>,
    /// The pop's position among the commands of its MULTI, or 0.
    position: usize,
    since: Instant,
    hold: Hold,
    /// The final loan whose slot the pop uses.
    earlier: Option<Loan>,
}

impl Lender {
    pub(super) fn new(run_id: u128) -> Self {
        let random = SplitMix((run_id ^ run_id >> 64) as u64).draw() >> 1;
        Self { last_lease: gtstore_values::loans::lease_of(random), ..Self::default() }
    }

    fn release(&mut self, Loan { place, serial, .. }: Loan, basis: Basis, now: Instant) {
        self.settlements.push(Settlement::new(place, Verdict::Release(serial), basis, now));
    }

    fn give_up(&mut self, Loan { place, serial, .. }: Loan, now: Instant) {
        self.settlements.push(Settlement::new(place, Verdict::Return(serial), Basis::Session, now));
    }

    /// Whether a session has a loan on which it has not reached a verdict, or is releasing one.
    pub(super) fn has_loans(&self) -> bool {
        self.borrowers > 0 || !self.releases.is_empty()
    }

    /// A slot that has no loan of the session that could still be returned.
    fn slot_for(&mut self, loans: &mut Loans) -> u64 {
        loans.free_slots.pop().unwrap_or_else(|| {
            if loans.last_slot == 0 || (loans.last_slot + 1).is_multiple_of(SLOTS_PER_LEASE) {
                self.last_lease += SLOTS_PER_LEASE;
                loans.last_slot = self.last_lease;
            }
            loans.last_slot += 1;
            loans.last_slot
        })
    }

    /// Takes what the kernel says of a session's connection.
    pub(super) fn on_check(&mut self, session: &mut Session, delivery: Delivery, now: Instant) {
        let Loans { deliveries, held, finals, reset_at, needs_reset, .. } = &mut session.loans;
        let planted = self.planted;
        deliveries.on_check(delivery, session.has_hung_up, now, |loan, fate| match (fate, &loan.hold) {
            (Fate::Lost, _) if !planted.is(Mutant::ReleaseUndelivered) => self.give_up(loan, now),
            (Fate::Lost, _)
            | (Fate::Followed | Fate::Arrived, Hold::No)
            | (Fate::Followed, Hold::UntilCommand) => {
                finals.push(loan);
            }
            (Fate::Followed | Fate::Arrived | Fate::Unknown, _) => {
                held.push_back(Loan { since: now, ..loan });
            }
        });
        let wait_ms = if planted.is(Mutant::KillBeforeAck) { 0 } else { LOAN_ACK_DELAY_MS };
        if session.stage == Stage::Killed && *reset_at.get_or_insert(now.after_ms(wait_ms)) <= now {
            *needs_reset |= !deliveries.is_empty();
            deliveries.take_all().for_each(|loan| self.give_up(loan, now));
        }
    }
}

impl Loans {
    /// The client has sent something. `is_unanswered` says whether it has an earlier request in flight. Returns whether
    /// the kernel must be asked before that input is served.
    #[inline]
    pub(super) fn on_input(&mut self, is_unanswered: bool, planted: Planted) -> bool {
        let is_final = |loan: &Loan| match loan.hold {
            Hold::No | Hold::UntilCommand => !planted.is(Mutant::HoldPastCommand),
            Hold::UntilUse(_) => false,
        };
        let needs_check = self.deliveries.on_input(is_unanswered, |loan| match is_final(&loan) {
            true => self.finals.push(loan),
            false => self.held.push_back(loan),
        });
        self.end_holds(is_final);
        needs_check
    }

    /// The client has closed its side, so the kernel must be asked while it still knows.
    pub(super) fn on_end_of_input(&mut self) {
        self.deliveries.hurry();
    }

    /// The response to an HTTP request has all the replies of its session.
    pub(super) fn on_response(&mut self) {
        self.finals.extend(self.deliveries.take_all());
    }

    /// The connection has been given this many further bytes of replies.
    #[inline]
    pub(super) fn on_output(&mut self, bytes: usize) {
        self.deliveries.given_bytes += bytes as u64;
    }

    /// Makes the latest held loans final, as far as they `are_over`.
    #[inline]
    fn end_holds(&mut self, are_over: impl Fn(&Loan) -> bool) {
        while let Some(loan) = self.held.pop_back_if(|loan| are_over(loan)) {
            self.finals.push(loan);
            self.exposed = self.exposed.min(self.held.len());
        }
    }

    /// How many pops have replies that are not known to have arrived.
    #[inline]
    pub(super) fn undelivered(&self) -> usize {
        self.asked.len() + self.unwritten.len() + self.deliveries.loans().len()
    }

    /// Whether a reply has been made, and is not known to have arrived.
    pub(super) fn are_on_their_way(&self) -> bool {
        !self.deliveries.is_empty()
    }

    /// Whether the client's kernel is to be made to acknowledge these further bytes at once.
    #[inline]
    pub(super) fn need_prompt_ack(&self, bytes: usize) -> bool {
        self.deliveries.needs_prompt_ack(bytes)
    }

    /// Whether so many replies are on their way that the client gets no further pop.
    #[inline]
    pub(super) fn are_stuck(&self, is_memory_low: bool) -> bool {
        self.deliveries.loans().len() >= count_max(is_memory_low)
    }

    /// An estimate of the memory that the loans take at this node's port, in bytes.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        (self.undelivered() + self.held.len()) * (size_of::<Asked>() + self.key_bytes)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.undelivered() == 0 && self.held.is_empty() && self.finals.is_empty() && !self.is_counted
    }
}

impl Asked {
    /// The places at which the pop may have written its loan.
    fn places(&self, keyspace: KeyspaceId) -> impl Iterator<Item = Place> {
        let place =
            move |key: &Bytes| Place { keyspace, key: Bytes::copy_from_slice(key), slot: self.id.slot };
        self.keys.iter().filter(|key| suits(key)).map(place)
    }
}

fn count_max(is_memory_low: bool) -> usize {
    if is_memory_low { LOANS_PER_CONNECTION_MAX.1 } else { LOANS_PER_CONNECTION_MAX.0 }
}

/// Whether a command takes elements from a queue.
#[inline]
fn pops(call: &Call) -> bool {
    call.spec.flags.has(Flags::POPS) || call.spec.flags.has(Flags::MOVES)
}

/// Whether a command must not start, because it pops and the node is winding down, or the client has too many pops
/// unread. Other commands go on, since a worker may have to note the job that it has just got.
#[inline]
pub(super) fn holds_back(cx: &Context<'_>, call: &Call) -> bool {
    // The response to an HTTP request leaves only when all its commands have run.
    let has_too_many = cx.session.loans.undelivered() >= count_max(cx.shared.is_memory_low)
        && !cx.session.is_visit
        && !cx.shared.lender.planted.is(Mutant::LendWithoutBound);
    (cx.shared.lender.is_winding_down || has_too_many)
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
    let (lender, loans) = (&mut cx.shared.lender, &mut cx.session.loans);
    loans.end_holds(|Loan { place, hold, .. }| {
        matches!(hold, Hold::UntilUse(target) if call.keys().any(|key| *key == place.key || key == target))
    });
    if !pops(call)
        || cx.session.choices.replies == ReplyMode::Off
        || lender.planted.is(Mutant::PopWithoutLoan)
    {
        return;
    }
    let (database, is_move) =
        (database.unwrap_or(&cx.session.choices.database), call.spec.flags.has(Flags::MOVES));
    let Some(table) = cx.host.table() else { return };
    let is_covered = !is_move
        || (table.level >= Level::THIRTEEN
            && call.args[1] != call.args[2]
            && !lender.planted.is(Mutant::MoveWithoutLoan));
    if !(is_covered && table.keyspace(database.keyspace()).is_some_and(|(id, _)| table.returns_pops(id))) {
        return;
    }
    let keys: SmallVec<Bytes, 2> = call.sources().cloned().collect();
    let hold = match call.spec.flags.has(Flags::BLOCKING) {
        true if is_move => Hold::UntilUse(Bytes::copy_from_slice(&call.args[2])),
        true if keys.len() > 1 => Hold::UntilCommand,
        _ if lender.planted.is(Mutant::HoldEveryLoan) => Hold::UntilCommand,
        _ => Hold::No,
    };
    let earlier = loans.finals.pop();
    let slot = earlier.as_ref().map_or_else(|| lender.slot_for(loans), |earlier| earlier.place.slot);
    lender.last_serial = (lender.last_serial + 1).max(cx.now.wall.0 << 12);
    let (id, database, since) = (LoanId { slot, serial: lender.last_serial }, database.clone(), cx.now.mono);
    loans.key_bytes = loans.key_bytes.max(keys.iter().map(Bytes::len).sum());
    loans.asked.push_back(Asked { id, database, keys, position, since, hold, earlier });
    (call.loan, lender.has_popped) = (Some(id), true);
}

/// Takes the reply to the oldest pop that has a loan. [`note_written`] must follow once the reply is encoded.
pub(super) fn on_reply(cx: &mut Context<'_>, reply: &Reply) {
    let Some(mut asked) = cx.session.loans.asked.pop_front() else { return };
    let (lender, loans, now) = (&mut cx.shared.lender, &mut cx.session.loans, cx.now.mono);
    let keyspace = cx.host.table().and_then(|table| table.keyspace(asked.database.keyspace())).map(|it| it.0);
    let (mut earlier, LoanId { slot, serial }) = (asked.earlier.take(), asked.id);
    match (popped_key(&asked.keys, reply).filter(|key| suits(key)).zip(keyspace), reply) {
        (Some((key, keyspace)), _) => {
            let overwritten = earlier.take_if(|it| it.place.keyspace == keyspace && it.place.key == key);
            // The copy does not keep a whole receive buffer alive.
            let new = || Place { keyspace, key: Bytes::copy_from_slice(key), slot };
            let place = overwritten.map_or_else(new, |it| it.place);
            loans.unwritten.push(Loan { place, serial, since: now, hold: asked.hold });
            if earlier.is_some() {
                releases::start(cx, earlier.into_iter());
            }
        }
        // The slot is not used again, because the pop may still take effect, and would overwrite a later loan.
        (None, Reply::Error(error)) if error.fate != reply::Fate::Refused => {
            let places = keyspace.filter(|_| error.fate == reply::Fate::Unknown).map(|it| asked.places(it));
            let give_up = |place| Settlement::new(place, Verdict::Return(serial), Basis::Session, now);
            lender.settlements.extend(places.into_iter().flatten().map(give_up));
            earlier.into_iter().for_each(|it| lender.release(it, Basis::Session, now));
        }
        (None, _) => match earlier {
            Some(earlier) => loans.finals.push(earlier),
            None => loans.free_slots.push(slot),
        },
    }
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
    note_written_until(cx, cx.session.out.len());
}

/// Like [`note_written`], for replies that end this many bytes into the output.
#[inline]
pub(super) fn note_written_until(cx: &mut Context<'_>, bytes: usize) {
    if matches!(cx.session.pipeline.first_then(), Some(Then::Deferred))
        && !cx.host.is_planted(Mutant::DeliverHeldPop)
    {
        return;
    }
    let Session { loans, choices, has_hung_up, .. } = &mut *cx.session;
    for loan in loans.unwritten.drain(..) {
        match choices.replies {
            ReplyMode::Off => cx.shared.lender.give_up(loan, cx.now.mono),
            ReplyMode::On | ReplyMode::Skip(_) => loans.deliveries.push(loan, bytes, *has_hung_up),
        }
    }
}
