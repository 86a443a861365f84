//! Transactions at their coordinator, which is the node that the client asked (`docs/design/transactions.md`).
//!
//! ```text
//! request --> task --a phase of steps--> the leaders of their registers (strong) --all replies--> task --> ...
//! ```
//! | file | owns |
//! |---|---|
//! | [`task`] | what the tasks have in common |
//! | [`plan`] | splitting a transaction by key |
//! | [`run`] | the task that runs a transaction: whole at one leader, or with locks and a verdict |
//! | [`finish`] | the tasks that unlock: after a verdict, for requests that wait, for the sweep, or for a client |
//! | [`listing`] | the task that lists prepared transactions |
//! | [`relay`] | the task that passes on the step of a coordinator that is cut off from its leader |
//! | [`phase`] | getting each step of a phase answered |
//!
//! A *run* is one try at a transaction by one coordinator. A *step* is a request to the leader of one register, and a
//! *phase* is the steps that a task sends at once. A transaction's *record* is the register that keeps its *verdict*.
//!
//! This file keeps the tasks, and carries steps and replies between them and [`Strong`], here or on other nodes. The
//! coordinator stores nothing of its own: any node can finish what it leaves.

mod finish;
mod listing;
mod phase;
mod plan;
mod relay;
mod run;
mod task;

use super::request::ReplyTo;
use super::strong::{StepRequester, Strong};
use crate::base::{NO_ROW, Requester};
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{BATCH_BYTES_MAX, LAPSE_MS, STEP_REPLY_BYTES_MAX};
use crate::pending::{Event, Owner, RowId, Wait};
use bytes::Bytes;
use finish::{Inquire, Recover, Resolve};
use gtstore_protocol::limits::BATCH_REQUESTS_MAX;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, NodeId, Stamp};
use gtstore_protocol::wire::client::{Rejection, TransactionCall, WriteRef};
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest, StepId, StepReply, StepRequest, TimeLeft};
use listing::Listing;
use phase::Phase;
pub(super) use phase::writes_whole;
use relay::Relay;
use run::Runner;
use std::collections::{BTreeMap, BTreeSet};
use task::{Client, Next, Task};
use twox_hash::XxHash3_64;

#[derive(Debug, Default)]
pub struct Transactions {
    /// The running tasks, by [`RowId::index`]. Each phase has a row of its own, so that late replies find nothing.
    rows: Vec<Option<Running>>,
    /// The steps of this turn, by the node that gets them.
    outbox: Outbox,
    /// The peers' steps that this node is relaying. A repeat of such a step is ignored.
    relayed: BTreeSet<(ConnId, StepId)>,
    begun: u64,
}

/// A task, and the phase whose replies it awaits.
#[derive(Debug)]
struct Running {
    task: Box<dyn Task>,
    phase: Phase,
}

type Outbox = BTreeMap<NodeId, Vec<StepRequest>>;

impl Transactions {
    /// Begins a client's request. `value` is an encoded [`TransactionCall`].
    pub(super) fn begin(
        &mut self,
        to: ReplyTo,
        write: &WriteRef<'_>,
        value: &[u8],
        deadline: Instant,
        strong: &mut Strong,
        env: &mut Env,
    ) -> Result<(), Rejection> {
        env.serving_table()?;
        let call =
            TransactionCall::decode(Bytes::copy_from_slice(value)).map_err(|_| Rejection::BadCommand)?;
        let client = Client::new(to, write, deadline, &call, value.len(), env);
        let task: Box<dyn Task> = match call {
            TransactionCall::Commit(id) => Box::new(Resolve { client, id, commits: true }),
            TransactionCall::Abort(id) => Box::new(Resolve { client, id, commits: false }),
            TransactionCall::List => Box::new(Listing::for_client(client)),
            TransactionCall::Run(_) | TransactionCall::Prepare(_) | TransactionCall::Vote(_) => {
                Box::new(Runner::new(client, call, write, value, self.run_number(env), env)?)
            }
            _ => return Err(Rejection::BadCommand),
        };
        self.start(task, strong, env);
        Ok(())
    }

    /// Passes a peer's step on to its leader.
    pub(super) fn relay(&mut self, conn: ConnId, step: StepRequest, strong: &mut Strong, env: &mut Env) {
        if env.base.pending.is_crowded() {
            let to = StepRequester { conn: Some(conn), id: step.id };
            strong.stepped.push((to, StepReply::Refused(Rejection::Overloaded)));
        } else if self.relayed.insert((conn, step.id)) {
            self.start(Box::new(Relay { conn, request: step }), strong, env);
        }
    }

    /// Handles an event of a task's row.
    pub(super) fn on(&mut self, row: RowId, event: &Event, strong: &mut Strong, env: &mut Env) {
        let Some(Running { phase, .. }) = Self::slot(&mut self.rows, row, env).and_then(Option::as_mut)
        else {
            return;
        };
        match *event {
            Event::Due => phase.on_due(&mut self.outbox, env),
            Event::Lost(peer, Lane::Foreground) => phase.on_lost(peer, &mut self.outbox, env),
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) | Event::Durable | Event::TableChanged => {
                return;
            }
        }
        self.go_on(row, strong, env);
    }

    /// Takes a leader's reply to a step.
    pub(super) fn on_reply(
        &mut self,
        from: NodeId,
        id: StepId,
        reply: StepReply,
        strong: &mut Strong,
        env: &mut Env,
    ) {
        let row = RowId::from(id.row);
        if let Some(Running { phase, .. }) = Self::slot(&mut self.rows, row, env).and_then(Option::as_mut)
            && phase.on_reply(from, usize::from(id.at), reply, env)
        {
            self.go_on(row, strong, env);
        }
    }

    /// Takes the replies, the inquiries and the old locks and records that `strong` has collected, and hands out this
    /// turn's steps. Returns whether there was any of these, in which case `strong` must run its jobs again.
    pub(super) fn exchange(&mut self, strong: &mut Strong, env: &mut Env) -> bool {
        if strong.stepped.is_empty()
            && strong.inquiries.is_empty()
            && strong.stuck.is_empty()
            && self.outbox.is_empty()
        {
            return false;
        }
        for inquiry in std::mem::take(&mut strong.inquiries) {
            self.start(Box::new(Inquire::for_waiters(inquiry)), strong, env);
        }
        for address in std::mem::take(&mut strong.stuck) {
            self.start(Recover::task(address), strong, env);
        }
        let (mut replies, mut reply_bytes) = (BTreeMap::<_, Vec<_>>::new(), 0);
        for (StepRequester { conn, id }, reply) in std::mem::take(&mut strong.stepped) {
            match conn {
                Some(conn) => {
                    // Small steps can ask for large values, and replies are copied, so their total size is capped.
                    let bytes = reply.bytes();
                    reply_bytes += bytes;
                    let fits =
                        reply_bytes <= STEP_REPLY_BYTES_MAX || bytes <= BATCH_BYTES_MAX / BATCH_REQUESTS_MAX;
                    let reply = match reply {
                        _ if fits => reply,
                        // The dropped reply may be the only news of a commit, so the outcome is unknown. A transaction
                        // that only reads has no stamp, and is simply refused.
                        StepReply::Decided(verdict) if verdict.run.stamp != Stamp(0) => {
                            StepReply::Refused(Rejection::Unconfirmed)
                        }
                        _ => StepReply::Refused(Rejection::Overloaded),
                    };
                    replies.entry(conn).or_default().push((id, reply));
                }
                None => self.on_reply(env.me(), id, reply, strong, env),
            }
        }
        for (conn, replies) in replies {
            let requester = Requester { conn, request: NO_ROW };
            in_batches(
                replies,
                |reply| reply.1.bytes(),
                |batch| env.base.reply(requester, PeerReply::Stepped(batch)),
            );
        }
        for (node, steps) in std::mem::take(&mut self.outbox) {
            if node == env.me() {
                steps.into_iter().for_each(|step| strong.begin_step(None, step, env));
            } else {
                let send = |batch| env.base.notify(node, Lane::Foreground, message_of(batch, env));
                in_batches(steps, StepRequest::bytes, send);
            }
        }
        true
    }

    /// Gives up the tasks that could replace a newer write after a lapse.
    pub(super) fn stop_writes(&mut self, strong: &mut Strong, env: &mut Env) {
        let mut stopped = Vec::new();
        for Running { task, phase } in self.rows.iter_mut().flatten() {
            if task.could_write_late() {
                phase.fail(Rejection::NoQuorum);
                stopped.push(phase.row);
            }
        }
        stopped.into_iter().for_each(|row| self.go_on(row, strong, env));
    }

    /// The number of clients' requests in flight.
    pub(super) fn in_flight(&self) -> usize {
        self.rows.iter().flatten().filter(|row| row.task.owed_bytes().is_some()).count()
    }

    fn start(&mut self, mut task: Box<dyn Task>, strong: &mut Strong, env: &mut Env) {
        let next = task.start(env);
        self.follow(task, next, strong, env);
    }

    /// Passes a phase's outcome to its task, or sets the row's timer if the phase is unfinished.
    fn go_on(&mut self, row: RowId, strong: &mut Strong, env: &mut Env) {
        let Some(Running { mut task, mut phase }) = self.rows[row.index()].take() else { return };
        let Some(outcome) = phase.take_outcome(env) else {
            env.base.pending.wait(row, Wait { owed_bytes: task.owed_bytes(), ..Wait::until(phase.wake()) });
            self.rows[row.index()] = Some(Running { task, phase });
            return;
        };
        env.base.pending.end(row);
        let next = task.on(outcome, env);
        self.follow(task, next, strong, env);
    }

    fn follow(&mut self, task: Box<dyn Task>, next: Next, strong: &mut Strong, env: &mut Env) {
        match next {
            Next::Steps(steps) => {
                let row = env.base.pending.begin(Owner::Transactions);
                if self.rows.len() <= row.index() {
                    self.rows.resize_with(row.index() + 1, || None);
                }
                let phase = Phase::start(row, steps, &mut self.outbox, env);
                self.rows[row.index()] = Some(Running { task, phase });
                self.go_on(row, strong, env);
            }
            Next::Task(other) => self.start(other, strong, env),
            Next::Relayed(conn, id, reply) => {
                self.relayed.remove(&(conn, id));
                strong.stepped.push((StepRequester { conn: Some(conn), id }, reply));
            }
            Next::Inquired(inquiry, holder) => strong.on_inquired(&inquiry, holder, env),
            Next::Done => {}
        }
    }

    /// A number for a transaction attempt that no other has, on any node. Further attempts of its task count up from
    /// there.
    fn run_number(&mut self, env: &Env) -> u64 {
        self.begun += 1;
        let parts = [env.base.options.chance, u128::from(self.begun) << 64 | u128::from(env.now().0)];
        XxHash3_64::oneshot_with_seed(env.me().0.into(), parts.map(u128::to_le_bytes).as_flattened())
    }

    /// The entry of `rows` for a pending row; `None` once that row has ended.
    fn slot<'a, T>(rows: &'a mut [T], row: RowId, env: &Env) -> Option<&'a mut T> {
        rows.get_mut(row.index()).filter(|_| env.base.pending.owner(row) == Some(Owner::Transactions))
    }
}

/// The message that carries these steps.
fn message_of(steps: Vec<StepRequest>, env: &Env) -> PeerRequest {
    if env.base.view.level() < Level::TWELVE || !steps.iter().any(|it| writes_whole(&it.step)) {
        return PeerRequest::Steps(steps);
    }
    PeerRequest::TimedSteps { time_left: TimeLeft { ttl_ms: LAPSE_MS as u32, sent_us: env.now().0 }, steps }
}

/// Passes items on in lists that each fit a message.
fn in_batches<T>(items: Vec<T>, bytes_of: impl Fn(&T) -> usize, mut send: impl FnMut(Vec<T>)) {
    let mut items = items.into_iter();
    while items.len() > 0 {
        let (mut batch, mut bytes) = (Vec::with_capacity(items.len().min(BATCH_REQUESTS_MAX)), 0);
        while batch.len() < BATCH_REQUESTS_MAX
            && bytes < BATCH_BYTES_MAX
            && let Some(item) = items.next()
        {
            bytes += bytes_of(&item);
            batch.push(item);
        }
        send(batch);
    }
}
