//! One client's request to a strong key: what it asks of the register, and how it is answered.

use super::own_pages::OwnPages;
use crate::base::Requester;
use crate::env::Env;
use crate::requests::bundle;
use crate::requests::check::{Checked, check_mirror};
use crate::requests::noting::About;
use crate::requests::request::{NotBegun, ReplyTo};
use crate::space;
use crate::traffic::Served;
use bytes::{Bytes, BytesMut};
use gtstore_engine::{Fetched, Loaded};
use gtstore_protocol::limits::{LONG_STEP_MS, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Actor, Dot, Instant, Key, Stamp, WallMs};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_protocol::wire::client::{
    Action, Command, Condition, DataReply, DataRequest, DataResult, Effect, Provenance, Rejection,
    RequestRef, Status, Terms, TransactionId, Version, Write,
};
use gtstore_protocol::wire::peer::PeerReply;
use gtstore_values::commands::Kind;
use gtstore_values::pages::{PageCache, PageName};
use gtstore_values::register::{Holder, Operation, Ran, Register, Rules, is_reserved};
use gtstore_values::runs::{Batch, is_address};
use gtstore_values::scripts::is_script_key;
use gtstore_values::single_key::Paging;
use std::ops::Range;

/// Copies keys and small values into shared blocks, which saves two allocations for each.
#[derive(Debug, Default)]
pub struct Arena(BytesMut);

impl Arena {
    const BLOCK_BYTES: usize = 4096;

    pub fn of(&mut self, bytes: &[u8]) -> Bytes {
        if self.0.capacity() < bytes.len() {
            self.0 = BytesMut::with_capacity(bytes.len().max(Self::BLOCK_BYTES));
        }
        self.0.extend_from_slice(bytes);
        self.0.split().freeze()
    }
}

/// The confirmation of all terms of a keyspace, which a batch needs before it may write by a listing of its keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precheck {
    Unasked,
    Asked,
    Passed,
}

#[derive(Debug)]
pub struct Call {
    pub to: ReplyTo,
    pub checked: Checked,
    /// The write or the command; `None` for a get.
    pub operation: Option<Operation>,
    /// Whether the request came as a command, not as a plain put or delete.
    is_command: bool,
    pub is_traced: bool,
    /// Whether an attempt at the call may have been applied, here or at another node.
    pub may_be_applied: bool,
    /// Whether the call is a write of this node's Redis port that has never been sent to another node. No duplicate of
    /// it exists then, and its answer cannot be lost.
    pub is_only_copy: bool,
    /// Whether the call has waited for more than its own round trip, not counting earlier requests for its key.
    pub is_delayed: bool,
    pub bytes: usize,
    /// The decoded Redis commands, if the request is a batch of them, which is sent to a reserved key.
    pub batch: Option<Box<Batch>>,
    /// How many Redis commands of the batch have run.
    pub commands: usize,
    /// Whether the batch of Redis commands has exceeded the usual limits on size or work. It then runs as a long step,
    /// which has higher limits and more time.
    pub is_long: bool,
    /// Whether the batch of Redis commands has had to wait for a page, or for a key that a script uses.
    pub is_cold: bool,
    /// The questions for the receivers of messages that the node has asked between the call's arrival and the last
    /// attempt in which one of its scripts had such a message.
    pub questions: Range<u64>,
    pub precheck: Precheck,
    /// Whether the call restores a page of a collection.
    pub is_for_page: bool,
    /// The answer to send if a majority accepts the proposal that the request is part of.
    pub outcome: Option<Outcome>,
    started: Instant,
    /// A write that has not run by this time is refused, because its round would end after the deadline.
    last_start: Instant,
    /// What the call is waiting behind. That decides which refusal it gets at its deadline.
    pub behind: Behind,
}

/// Why a call has not run yet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Behind {
    /// An election, or the votes on an earlier proposal.
    Votes,
    /// Other calls for its key, which are being served.
    Calls,
    /// A transaction's lock.
    Lock,
}

/// The answer to a call.
#[derive(Debug)]
pub enum Outcome {
    /// The value, or why a get cannot have it.
    Read(Result<Option<Version>, Withheld>),
    Ran(Ran),
    /// A prepared transaction has blocked the write. Its id is given if it still holds the key.
    Held(Option<TransactionId>),
}

impl Call {
    pub fn new(
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        arena: &mut Arena,
        env: &Env,
    ) -> Result<Self, Rejection> {
        let question = env.base.listeners.next_question();
        let mut call = Self {
            to,
            checked: *checked,
            operation: None,
            is_command: request.is_command(),
            is_traced: request.trace,
            may_be_applied: false,
            is_only_copy: false,
            is_delayed: false,
            bytes: request.key.len(),
            batch: None,
            commands: 0,
            is_long: false,
            is_cold: false,
            precheck: Precheck::Unasked,
            questions: question..question,
            is_for_page: false,
            outcome: None,
            started: env.now(),
            last_start: checked.deadline,
            behind: Behind::Votes,
        };
        let Some(write) = &request.write else { return Ok(call) };
        let value = write.value.map(|value| arena.of(value));
        let command = if call.is_command {
            value.and_then(|value| Command::decode(value).ok()).ok_or(Rejection::BadCommand)?
        } else {
            let context = write.context.as_deref().filter(|context| !context.is_empty());
            let version =
                context.map(|context| context.version().ok_or(Rejection::ForeignContext)).transpose()?;
            Command::new(
                version.map_or(Condition::Always, Condition::Version),
                value.map_or(Action::Delete, Action::Put),
            )
        };
        if let Action::Restore { version, .. } = command.action {
            call.is_for_page = PageName::of(request.key).is_some();
            if !request.keyspace.ends_with(RESTORING) || call.is_for_page != (version == 0) {
                return Err(Rejection::BadCommand);
            }
        }
        if let Action::Mirror { keyspace, .. } = command.action {
            check_mirror(keyspace, checked, env)?;
        }
        if let Action::Bundle { puts, .. } = &command.action {
            bundle::check(request, puts, env)?;
        }
        if is_reserved(request.key) && !call.is_for_page && !is_script_key(request.key) {
            let batch = match &command.action {
                Action::Redis { batch, .. } if is_address(request.key) => batch,
                _ => return Err(Rejection::ReservedKey),
            };
            call.batch = Some(Box::new(Batch::decode(batch).ok_or(Rejection::BadCommand)?));
            if call.batch.as_ref().is_some_and(|batch| batch.is_long) {
                call.lengthen();
            }
        }
        let shard = checked.place.shard();
        let asked = match &command.action {
            action if action.adds_value() => space::Write::Put,
            Action::Delete => env.replica.delete_of(checked.key(request.key)),
            _ => space::Write::Delete { is_new: false },
        };
        if write.attempt > 0
            && asked == space::Write::Put
            && env.shortage_of_owners(shard).is_some()
            && !env.is_planted(Mutant::RefuseRetryWithoutRoom)
        {
            // No owner may run the write now. An earlier attempt may have run, though, and its receipt may hold a
            // popped element. Reading that takes no room.
            call.checked.only_recalls = true;
        } else {
            env.decide(asked, shard, checked.settings.durability).or_queue()?;
        }
        call.operation = Some(Operation { id: write.op, stamp: write.stamp, command, ttl_ms: write.ttl_ms });
        call.may_be_applied = write.attempt > 0 && !call.is_read();
        if !call.is_read() && !env.is_planted(Mutant::BeginTooLate) {
            let timeout_ms = u64::from(checked.deadline.ms_left(env.now()));
            let reserve_ms = env.traffic.latencies.rounds.reserve_ms(timeout_ms, env.now());
            call.last_start = env.now().after_ms(timeout_ms - reserve_ms);
        }
        call.bytes += write.value.map_or(0, <[u8]>::len);
        Ok(call)
    }

    pub fn is_read(&self) -> bool {
        self.operation.as_ref().is_none_or(|operation| operation.command.is_read())
    }

    #[inline]
    pub fn is_bundle(&self) -> bool {
        self.operation.as_ref().is_some_and(|it| matches!(it.command.action, Action::Bundle { .. }))
    }

    /// Marks the batch of Redis commands as a long step, which has higher limits on size and work, and extends its
    /// deadline accordingly.
    pub fn lengthen(&mut self) {
        self.is_long = true;
        self.last_start = self.last_start.after_ms(LONG_STEP_MS / 2);
        self.checked.deadline = self.checked.deadline.after_ms(LONG_STEP_MS);
    }

    /// Puts the deadline off, unless the call waits for a lock. A long step also keeps its time for being logged.
    pub fn outlast_delay(&mut self, deadline: Instant) {
        let deadline = deadline.after_ms(if self.is_long { LONG_STEP_MS } else { 0 });
        if self.behind != Behind::Lock && deadline > self.checked.deadline {
            self.last_start = self.last_start.after_us(deadline.micros_since(self.checked.deadline));
            self.checked.deadline = deadline;
        }
    }

    /// Whether the call would have the same effect on a blank register as on the key's own, which then need not be
    /// read.
    pub fn overwrites(&self, blank: &Register, rules: &Rules) -> bool {
        self.operation.as_ref().is_some_and(|it| it.overwrites(rules) && blank.takes(it.stamp, rules))
    }

    /// Runs the call on the register that is about to be proposed. Returns whether the register has changed, or `None`
    /// if the call must wait for a lock.
    #[inline]
    pub fn run(
        &mut self,
        register: &mut Register,
        holder: Holder,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Option<bool> {
        let may_run = match self.is_read() {
            true => register.is_readable(holder, rules),
            false => register.lock().is_none() || holder == Holder::Prepared,
        };
        if !may_run {
            (self.is_delayed, self.behind) = (true, Behind::Lock);
            return None;
        }
        let Some(operation) = &self.operation else {
            self.outcome = Some(Outcome::Read(shown(register, paging)));
            return Some(false);
        };
        let only_recalls = self.checked.only_recalls && !self.is_read();
        let ran = if only_recalls {
            register.recall_receipt(operation)
        } else {
            register.run(operation, rules, paging)
        };
        let (is_changed, is_held) =
            (ran.is_new(), matches!(ran, Ran::Now(Effect::HELD) | Ran::Before(Effect::HELD)));
        self.keep(ran, rules);
        if is_held {
            let lock = register.lock().filter(|_| holder == Holder::Prepared);
            self.outcome = Some(Outcome::Held(lock.map(|lock| lock.run.transaction)));
        }
        Some(is_changed)
    }

    /// Keeps the result of the request's operation until its proposal is decided.
    #[inline]
    pub fn keep(&mut self, ran: Ran, rules: &Rules) {
        self.may_be_applied |= matches!(ran, Ran::Now(_) | Ran::Before(_) | Ran::Replied { .. })
            && !self.is_read()
            && !rules.planted.is(Mutant::FailAfterProposal);
        self.outcome = Some(Outcome::Ran(ran));
    }

    /// Turns the call's outcome into a reply, and counts the call as answered in the statistics.
    #[inline(always)]
    pub fn reply(self, key: &[u8], by: &Provenance, env: &mut Env) -> Option<DataReply> {
        let (is_read, is_bundle, outcome) = (self.is_read(), self.is_bundle(), self.outcome?);
        let key_mark = env.replica.key_marks(self.checked.place.keyspace).of(key);
        let mut by = Provenance { trace: if self.is_traced { by.trace.clone() } else { Vec::new() }, ..*by };
        env.traffic.quorum_answered(env.base.now, self.started);
        if matches!(&outcome, Outcome::Ran(ran) if ran.is_new()) {
            let counts = &mut env.traffic.strong;
            *(if self.is_delayed { &mut counts.writes_delayed } else { &mut counts.writes_direct }) += 1;
        }
        let result = match outcome {
            Outcome::Read(Ok(version)) => found(version, key_mark),
            Outcome::Read(Err(withheld)) => return Some(withheld.reply(by)),
            Outcome::Held(holder) => return Some(DataReply::held(by, holder)),
            Outcome::Ran(Ran::Now(effect) | Ran::Before(effect)) => match effect.status {
                _ if self.is_command => effect.into_result(key_mark),
                Status::Applied => {
                    DataResult::Stored { context: Context::of_version(effect.version, key_mark) }
                }
                _ => DataResult::Refused(Rejection::Changed.into()),
            },
            Outcome::Ran(Ran::Replied { replies, .. }) if is_bundle => {
                bundle::result_of(replies, self.started, env)
            }
            Outcome::Ran(Ran::Replied { replies, .. }) => {
                // Each command of a batch counts as a request. One of them is counted when the reply is sent.
                let (now, served) = (env.base.now, if is_read { Served::Read } else { Served::Write });
                let (took_us, others) =
                    (now.mono.micros_since(self.started), self.commands.saturating_sub(1));
                env.traffic.statistics.answered(now.wall, took_us, served, others);
                DataResult::of_replies(replies, !is_read)
            }
            Outcome::Ran(Ran::WrongClock(time)) if !self.may_be_applied => {
                return Some(DataReply::wrong_clock(by, time));
            }
            Outcome::Ran(Ran::WrongClock(_) | Ran::Superseded) => {
                DataResult::Refused(Rejection::Unconfirmed.into())
            }
        };
        if let DataResult::Stored { context } | DataResult::Found { context, .. } = &result {
            let voters = by.trace.iter_mut().filter(|step| step.answered_us.is_some());
            voters.for_each(|step| step.dots = vec![Dot { actor: Actor::default(), seq: context.stamp.0 }]);
        }
        Some(DataReply { by, result })
    }

    /// Refuses the call for this reason, or answers "outcome unknown" if it may have been applied.
    pub fn refuse(&self, key: &[u8], reason: Rejection, env: &mut Env) {
        let reason = if self.may_be_applied { Rejection::Unconfirmed } else { reason };
        self.to.note(env, || About { refusal: Some(reason), ..self.about(key) });
        self.to.send(self.checked.refusal(reason, env), env);
    }

    /// Answers the call, and offers it to the sampler of slow requests and hot keys.
    #[cold]
    pub fn answer_noted(self, key: &[u8], by: &Provenance, env: &mut Env) {
        let (to, about) = (self.to, self.about(key));
        if let Some(reply) = self.reply(key, by, env) {
            to.note(env, || about.answered(&reply));
            to.send(reply, env);
        }
    }

    fn about<'a>(&self, key: &'a [u8]) -> About<'a> {
        let command = match &self.operation {
            None => "get",
            Some(_) if self.is_read() => "read",
            Some(_) if self.is_command => "command",
            Some(operation) if operation.command.action == Action::Delete => "delete",
            Some(_) => "put",
        };
        About::key(command, self.checked.place.keyspace, key)
    }

    /// When the request is refused if it is unanswered. One that has run or may have been applied gets all of its time,
    /// because only the votes on its proposal, or the result stored with its key, show the outcome.
    pub fn expiry(&self) -> Instant {
        if self.may_be_applied || self.outcome.is_some() { self.checked.deadline } else { self.last_start }
    }

    /// Whether the call is a write that has used half of its time limit. A leader that reaches no majority refuses the
    /// write then, so that the client still has time to try another node.
    pub fn is_half_spent(&self, now: Instant) -> bool {
        !self.is_read() && self.checked.is_half_spent(self.started, now)
    }

    /// Refuses the call because its time is over. The reason for the refusal is chosen so that a forwarder does not try
    /// another owner.
    pub fn expire(&self, key: &[u8], env: &mut Env) {
        let reason = match (self.behind, self.to) {
            (Behind::Lock, _) => Rejection::Contended,
            (Behind::Calls, _) => Rejection::Overloaded,
            (Behind::Votes, ReplyTo::Forwarder(_)) => Rejection::Expired,
            (Behind::Votes, ReplyTo::Client { .. } | ReplyTo::Bundle(_)) => Rejection::NoQuorum,
        };
        self.refuse(key, reason, env);
    }

    /// Returns the call to its forwarder, which then tries another owner.
    pub fn hand_back(&self, to: Requester, env: &mut Env) {
        if self.may_be_applied {
            env.base.reply(to, PeerReply::Returned);
        } else {
            self.to.send(self.checked.refusal(Rejection::NoQuorum, env), env);
        }
    }

    /// Rebuilds the request, to be forwarded to another owner; `None` if its keyspace has been deleted.
    pub fn request(&self, key: Key, env: &Env) -> Option<DataRequest> {
        let key_mark = env.replica.key_marks(self.checked.place.keyspace).of(&key);
        let terms = Terms { trace: self.is_traced, ..self.checked.terms(key, env)? };
        let Some(Operation { id: op, stamp, ref command, ttl_ms }) = self.operation else {
            return Some(DataRequest::Get { terms });
        };
        let attempt = self.may_be_applied.into();
        let mut write = Write { content: Content::Tombstone, context: None, op, attempt, stamp, ttl_ms };
        if self.is_command {
            write.content = Content::Value(command.encoded());
            return Some(DataRequest::Put { terms: terms.for_command(), write });
        }
        if let Action::Put(value) = &command.action {
            write.content = Content::Value(value.clone());
        }
        if let Condition::Version(version) = command.condition {
            write.context = Some(Context::of_version(version, key_mark));
        }
        Some(DataRequest::Put { terms, write })
    }
}

/// Answers a get from this node's copy alone, which may be stale or not accepted by a majority.
pub fn read_local(
    to: ReplyTo,
    key: &[u8],
    checked: &Checked,
    loaded: &Loaded,
    env: &mut Env,
) -> Result<(), NotBegun> {
    let register = match env.replica.engine.read(checked.place.shard(), key, |_| true, loaded) {
        Fetched::Absent => Some(Register::default()),
        Fetched::Whole(object) => Register::of(&object),
        Fetched::OnDisk(wanted) => return Err(NotBegun::OnDisk(wanted)),
        Fetched::Unreadable => None,
    };
    let mut register = register.ok_or(Rejection::Unreadable { copies: 1 })?;
    if let Some(time) = env.cluster_time() {
        register.expire(time);
    }
    let by = Provenance { answered: 1, ..checked.provenance(env.me(), env) };
    let pages = OwnPages::new(&mut env.replica.engine, checked.place.shard(), loaded);
    let version = match register.kind == Kind::PagedString {
        true => shown(
            &register,
            Some(Paging { key: &Key::copy_from_slice(key), page_cache: &PageCache::new(&pages) }),
        ),
        false => shown(&register, None),
    };
    let wanted = pages.into_wanted();
    let reply = match version {
        _ if !wanted.is_empty() => return Err(NotBegun::OnDisk(wanted)),
        Err(Withheld::Unreadable) => return Err(Rejection::Unreadable { copies: 1 }.into()),
        Ok(version) => {
            DataReply { by, result: found(version, env.replica.key_marks(checked.place.keyspace).of(key)) }
        }
        Err(withheld) => withheld.reply(by),
    };
    to.note(env, || About::key("get", checked.place.keyspace, key).answered(&reply));
    to.send(reply, env);
    Ok(())
}

/// Why a get has no value to show, although the key has one.
#[derive(Debug)]
pub enum Withheld {
    /// The value is a collection, or a string that is too long for the reply.
    Collection { kind: Kind, version: u64, expiry: Option<WallMs> },
    /// The value is a string whose pages do not match its head.
    Unreadable,
}

impl Withheld {
    fn reply(self, by: Provenance) -> DataReply {
        match self {
            Self::Collection { kind, version, expiry } => {
                DataReply::wrong_kind(by, (kind as u8, version, expiry))
            }
            Self::Unreadable => {
                DataReply { by, result: DataResult::Refused(Rejection::Unreadable { copies: 1 }.into()) }
            }
        }
    }
}

fn shown(register: &Register, paging: Option<Paging<'_>>) -> Result<Option<Version>, Withheld> {
    let Register { kind, version, expiry, .. } = *register;
    if register.has_collection() || register.length() > VALUE_BYTES_MAX {
        return Err(Withheld::Collection { kind: kind.shown(), version, expiry });
    }
    let value = register.string_up_to(VALUE_BYTES_MAX, paging).map_err(|_| Withheld::Unreadable)?;
    let (dot, stamp) = (Dot { actor: Actor::default(), seq: version }, Stamp(version));
    Ok(value.map(|value| Version { dot, stamp, expiry, value }))
}

fn found(version: Option<Version>, key_mark: u32) -> DataResult {
    let context = |version| Context::of_version(version, key_mark);
    match version {
        Some(version) => DataResult::Found { context: context(version.stamp.0), values: vec![version] },
        None => DataResult::Missing { context: context(0) },
    }
}
