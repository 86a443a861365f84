//! The state of one session, and the state that all sessions of a node share.

use super::activity::Activity;
use super::blocked::Blocked;
use super::figures::Figures;
use super::host::{Host, Options};
use super::interleaved::{Exec, Interleaved};
use super::loans::{Lender, Loans};
use super::multi::Multi;
use super::pipeline::{Pipeline, weight};
use super::pubsub::{self, Hub, Subscriber};
use super::queues::Waiters;
use super::redirect::Follower;
use super::sentinel::Switches;
use super::survey::Surveys;
use super::tracking::{Tracker, Tracking};
use super::trickle::Trickle;
use crate::limits::{
    REDIS_CORK_MS, REDIS_READ_AHEAD_BYTES_MAX, REDIS_SPARE_BUFFER_BYTES_MAX, REDIS_SPARE_BUFFERS_MAX,
    REDIS_WINDOW_BYTES,
};
use crate::redis::resp::{Decoder, Fault, Protocol};
use crate::redis::run::{Database, Job, JobId, Watched};
use core::net::SocketAddr;
use gtstore_access::{Caller, Keys, Need, Refusal};
use gtstore_protocol::limits::{FRAME_BYTES_FREE, READ_BYTES_PER_TURN, REQUESTS_PER_CONNECTION_PER_TURN};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{ConnId, Instant, Now};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::hello::Login;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::scripts::{Digest, Library};
use gtstore_values::table::{Own, PubSub};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Everything that serving a session may use.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    pub(super) host: &'a dyn Host,
    pub(super) session: &'a mut Session,
    pub(super) others: &'a mut BTreeMap<ConnId, Box<Session>>,
    pub(super) shared: &'a mut Shared,
}

/// What all sessions share.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) started: Instant,
    /// The latest CLIENT ID. The ids begin at a random number, so that those of different nodes and of earlier
    /// processes differ. They stay below 2^53, because some clients keep them as floats.
    pub(super) last_id: u64,
    pub(super) scripts: Library,
    pub(super) budget: Budget,
    pub(super) activity: Activity,
    pub(super) hub: Hub,
    pub(super) surveys: Surveys,
    pub(super) switches: Switches,
    pub(super) tracker: Tracker,
    pub(super) pause: Pause,
    pub(super) waiters: Waiters,
    pub(super) lender: Lender,
    pub(super) figures: Figures,
    /// The number of keys in flight, summed over the jobs of all sessions.
    pub(super) keys_in_flight: usize,
    /// Whether the requests of all sessions take over half of the memory for them.
    pub(super) is_memory_low: bool,
    /// The sessions that may be able to go on.
    pub(super) runnable: VecDeque<ConnId>,
    /// Jobs that the port has not taken yet.
    pub(super) jobs: Vec<(JobId, Job)>,
    /// Logins that the authenticator has not been given yet; `None` logs out.
    pub(super) logins: Vec<(ConnId, Option<Login>)>,
    /// Empty buffers for pipelined commands, kept for reuse.
    #[allow(clippy::vec_box, reason = "a job takes the box")]
    spares: Vec<Box<Commands>>,
}

/// What a client has sent.
#[derive(Debug)]
pub(super) enum Request {
    Call(Call),
    /// An unknown command, or the command of this name with a wrong number of arguments.
    Invalid(Reply, Option<&'static str>),
    /// A protocol error. It is the connection's last request, and is answered with this error.
    Fault(Fault),
    /// The node takes no further request, and closes the connection without a reply.
    End,
}

/// Until when CLIENT PAUSE holds commands back.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pause {
    pub(super) writes: Instant,
    pub(super) all: Instant,
}

/// One client's connection.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) conn: ConnId,
    /// The session's CLIENT ID.
    pub(super) id: u64,
    pub(super) peer: SocketAddr,
    /// Whether the session has no socket and runs the commands of an HTTP request. Its `peer` is then taken from
    /// `caller`, or is the placeholder `0.0.0.0:0` if there is no caller.
    pub(super) is_visit: bool,
    /// Whether the client has connected to the port that is only a sentinel.
    pub(super) is_sentinel: bool,
    pub(super) local: SocketAddr,
    pub(super) opened: Instant,
    /// The name of the latest command, and when that started.
    pub(super) latest: (&'static str, Instant),
    pub(super) stage: Stage,
    /// The caller whose rights the session's commands need; `None` without `--tls`.
    pub(super) caller: Option<Arc<Caller>>,
    pub(super) login: LoginState,
    pub(super) choices: Choices,
    /// What CLIENT SETINFO has given as the library's name and version.
    pub(super) library: [String; 2],
    pub(super) multi: Option<Multi>,
    pub(super) subscriber: Subscriber,
    pub(super) tracking: Option<Tracking>,
    pub(super) trickle: Trickle,
    pub(super) watched: Vec<Watched>,
    /// The bytes of memory of the keys that were given to WATCH.
    pub(super) watched_bytes: usize,
    /// A WATCH has failed, so the next EXEC cannot tell that its keys are unchanged.
    pub(super) has_failed_watch: bool,
    /// The script that the next command needs, if a lookup among the stored scripts has not found it either.
    pub(super) missing_script: Option<Digest>,

    pub(super) decoder: Decoder,
    /// When the session began to wait for the next bytes of an incomplete request, and the bytes that it had then.
    pub(super) arriving_since: Option<(Instant, usize)>,
    /// The session is from before a lapse of its node. It starts nothing more, and ends when its jobs have.
    pub(super) is_let_go: bool,
    /// The session was only a subscriber at a lapse. It is let go as soon as it could write.
    pub(super) is_spared: bool,
    /// Since when the session's commands have failed while the node names no master.
    pub(super) refused_since: Option<Instant>,
    /// The numbered database of the last job, for the audit. It is set only if the session has a caller.
    pub(super) used_database: Option<u8>,
    /// A request that is decoded and has not started.
    pub(super) next: Option<Request>,
    /// A blocking command that has no reply yet. It comes before `next`.
    pub(super) blocked: Option<Box<Blocked>>,
    /// The last blocking command had to wait, so the next one first checks its keys with a read instead of trying to
    /// pop.
    pub(super) expects_wait: bool,
    /// How many of the next blocking pops wait briefly for a wakeup before they read their keys.
    pub(super) delayed_looks: u8,
    pub(super) follower: Option<Box<Follower>>,
    pub(super) loans: Loans,
    pub(super) pipeline: Pipeline<Then>,
    /// The unexecuted commands of a job, which wait until the client has read its earlier replies.
    pub(super) parked: Option<(JobId, Box<Commands>)>,
    /// The replies that the connection has not taken yet.
    pub(super) out: Writer,
    /// Until when the replies in `out` may wait for the rest of their pipeline.
    pub(super) corked_until: Option<Instant>,

    /// The client sends no more.
    pub(super) has_hung_up: bool,
    /// The client is far behind with reading.
    pub(super) is_backed_up: bool,
    /// The bytes that the connection had not sent when it was last given replies.
    pub(super) unsent_bytes: usize,
    /// The session is in [`Shared::runnable`].
    pub(super) is_runnable: bool,
    /// The session is on the list for the next flush.
    pub(super) is_touched: bool,
    pub(super) turn_requests: usize,
    pub(super) wake_at: Option<Instant>,
    /// The bytes that the session [`held`](Self::held) when it last ran.
    pub(super) counted_bytes: usize,
    /// The part of `counted_bytes` that the session has held since before [memory ran low](Shared::is_memory_low).
    pub(super) granted_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    Open,
    /// The session's last reply is written.
    Ended,
    /// The session is closed without regard to its replies.
    Killed,
    /// The client does not read. It gets a short time for the replies that are queued.
    Dismissed,
}

impl Stage {
    /// Whether the commands of a job that have not run yet are dropped. Their replies could no longer be sent, so a pop
    /// among them would lose what it removes.
    pub(super) fn drops_requests(self) -> bool {
        self != Stage::Open
    }
}

/// How far a session's login has come.
#[derive(Debug, Default)]
pub(super) enum LoginState {
    #[default]
    Idle,
    Asked,
    Answered(Result<(), Refusal>),
}

/// What a client has chosen, and RESET undoes.
#[derive(Debug, Default)]
pub(super) struct Choices {
    pub(super) protocol: Protocol,
    pub(super) database: Database,
    pub(super) name: String,
    pub(super) replies: ReplyMode,
    /// The client has sent READONLY.
    pub(super) reads_stale: bool,
}

/// The mode of CLIENT REPLY.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum ReplyMode {
    #[default]
    On,
    Off,
    /// This many replies are left out: that to CLIENT REPLY SKIP, and the next.
    Skip(u8),
}

/// What becomes of a job's reply.
#[derive(Debug)]
pub(super) enum Then {
    /// The reply is sent.
    Answer,
    /// The reply is sent, and an error fails the next EXEC.
    Watch,
    /// The reply is EXEC's.
    Exec(Box<Exec>),
    /// The replies are sent, with those to the session's own commands between them.
    Interleaved(Box<Interleaved>),
    /// The reply is from a job with interleaved commands. It has only waited for the nodes to acknowledge a message.
    Deferred,
    /// The reply is the text of this script, for which the next command waits.
    Learn(Digest),
    /// The reply is sent. Earlier commands of the same job have been answered already.
    Rest,
    /// The reply is to a step of the session's blocking command.
    Blocked,
    /// There is no reply yet. This command changes the session's subscriptions, and runs now.
    Change(PubSub, Box<Call>),
}

impl Then {
    /// Whether a PUBLISH of the job has yet to run.
    pub(super) fn has_message(&self) -> bool {
        match self {
            Self::Interleaved(local) => local.has_message(),
            Self::Exec(exec) => exec.has_message(),
            Self::Answer
            | Self::Watch
            | Self::Deferred
            | Self::Learn(_)
            | Self::Rest
            | Self::Blocked
            | Self::Change(..) => false,
        }
    }
}

impl Shared {
    pub(super) fn new(options: Options, now: Instant) -> Self {
        Self {
            waiters: Waiters::new(options.run_id),
            lender: Lender::new(options.run_id),
            last_id: (options.run_id >> 80) as u64,
            options,
            started: now,
            scripts: Library::default(),
            budget: Budget::default(),
            activity: Activity::default(),
            hub: Hub::default(),
            surveys: Surveys::default(),
            switches: Switches::default(),
            tracker: Tracker::default(),
            pause: Pause::default(),
            figures: Figures::default(),
            keys_in_flight: 0,
            is_memory_low: false,
            runnable: VecDeque::new(),
            jobs: Vec::new(),
            logins: Vec::new(),
            spares: Vec::new(),
        }
    }

    /// The most bytes of one session's commands that are gathered into a job, and that are read ahead meanwhile.
    pub(super) fn window_bytes(&self) -> usize {
        if self.is_memory_low { FRAME_BYTES_FREE } else { REDIS_WINDOW_BYTES }
    }

    pub(super) fn spare_commands(&mut self) -> Box<Commands> {
        self.spares.pop().unwrap_or_default()
    }

    pub(super) fn recycle(&mut self, mut commands: Box<Commands>) {
        if self.spares.len() < REDIS_SPARE_BUFFERS_MAX && commands.bytes() <= REDIS_SPARE_BUFFER_BYTES_MAX {
            commands.clear();
            self.spares.push(commands);
        }
    }

    /// Gives a session a new caller. MONITOR and subscriptions end if the caller lacks their rights, and a waiting
    /// command is checked again.
    pub(super) fn set_caller(&mut self, session: &mut Session, caller: Arc<Caller>) {
        if !caller.meets(Need::Read(Keys::All)) {
            self.activity.monitors.remove(&session.conn);
        }
        if !pubsub::may_keep(&caller, session, &self.options) {
            self.hub.forget(session);
            // Close the connection, so that the client notices that it is no longer subscribed. RESET is exempt: it
            // gets here because it logs out first, and it ends the subscriptions anyway.
            let resets =
                matches!(&session.next, Some(Request::Call(call)) if call.spec.own() == Some(Own::Reset));
            if !resets && session.stage == Stage::Open {
                self.activity.metrics.count_closed("rights", 1);
                session.stage = Stage::Ended;
                self.wake(session);
            }
        }
        self.tracker.set_caller(session, &caller);
        session.caller = Some(caller);
        if session.next.is_some() || session.blocked.is_some() {
            self.wake(session);
        }
    }

    /// Queues a session to run, unless it is queued already.
    pub(super) fn wake(&mut self, session: &mut Session) {
        if !std::mem::replace(&mut session.is_runnable, true) {
            self.runnable.push_back(session.conn);
        }
    }
}

impl Session {
    /// Whether the session gets the messages of the cluster's clients.
    #[inline]
    pub(super) fn is_listening(&self) -> bool {
        self.subscriber.is_subscribed() && !self.is_sentinel
    }

    pub(super) fn new(now: Instant, (conn, id): (ConnId, u64), peer: SocketAddr, local: SocketAddr) -> Self {
        Self {
            conn,
            id,
            peer,
            is_visit: false,
            is_sentinel: false,
            local,
            opened: now,
            latest: ("NULL", now),
            stage: Stage::Open,
            caller: None,
            login: LoginState::Idle,
            choices: Choices::default(),
            library: Default::default(),
            multi: None,
            subscriber: Subscriber::default(),
            tracking: None,
            trickle: Trickle::default(),
            watched: Vec::new(),
            watched_bytes: 0,
            has_failed_watch: false,
            missing_script: None,
            decoder: Decoder::default(),
            arriving_since: None,
            is_let_go: false,
            is_spared: false,
            refused_since: None,
            used_database: None,
            next: None,
            blocked: None,
            expects_wait: false,
            delayed_looks: 0,
            follower: None,
            loans: Loans::default(),
            pipeline: Pipeline::default(),
            parked: None,
            out: Writer::default(),
            corked_until: None,
            has_hung_up: false,
            is_backed_up: false,
            unsent_bytes: 0,
            is_runnable: false,
            is_touched: false,
            turn_requests: 0,
            wake_at: None,
            counted_bytes: 0,
            granted_bytes: 0,
        }
    }

    /// Puts the session on the list for the next flush.
    pub(super) fn touch(&mut self, touched: &mut Vec<ConnId>) {
        if !std::mem::replace(&mut self.is_touched, true) {
            touched.push(self.conn);
        }
    }

    /// Decides whether the session's replies wait for further ones, and returns until when.
    pub(super) fn cork(&mut self, now: Instant) -> Option<Instant> {
        let is_pipelined = |then: &Then| {
            matches!(then, Then::Rest | Then::Interleaved(_) | Then::Deferred)
                || self.corked_until.is_some()
                || self.next.is_some()
        };
        let has_more = self.pipeline.first_then().is_some_and(is_pipelined);
        let may_wait =
            has_more && self.stage == Stage::Open && (1..FRAME_BYTES_FREE).contains(&self.out.len());
        let until = self.corked_until.unwrap_or(now.after_ms(REDIS_CORK_MS));
        self.corked_until = (may_wait && now < until).then_some(until);
        self.corked_until
    }

    /// Ends all of the session's WATCHes, and returns the watched keys.
    pub(super) fn unwatch(&mut self) -> Vec<Watched> {
        (self.watched_bytes, self.has_failed_watch) = (0, false);
        std::mem::take(&mut self.watched)
    }

    /// The database of the next command. Inside MULTI, a queued SELECT may have changed it.
    pub(super) fn next_database(&self) -> &Database {
        match &self.multi {
            Some(Multi::Queues(queue)) => &queue.database,
            Some(Multi::Doomed) | None => &self.choices.database,
        }
    }

    /// What the session's port says that it is, in INFO and HELLO. It never says `cluster`, since plain clients would
    /// then keep to database 0.
    pub(super) fn mode(&self) -> &'static str {
        if self.is_sentinel { "sentinel" } else { "standalone" }
    }

    /// The name of the session's user, as Redis would give it.
    pub(super) fn user(&self) -> &str {
        self.caller.as_ref().and_then(|caller| caller.user()).map_or("default", |user| &user.name)
    }

    /// Whether the session is reported to other clients as blocked.
    pub(super) fn is_blocked(&self) -> bool {
        self.stage == Stage::Open
            && self.blocked.as_ref().is_some_and(|it| it.has_slept && it.release.is_none())
    }

    /// The bytes of the replies that wait for a client that is far behind with reading.
    pub(super) fn unread_bytes(&self) -> usize {
        if self.is_backed_up { self.unsent_bytes + self.out.len() } else { 0 }
    }

    /// Whether a request that has not started is there, at least in part.
    pub(super) fn has_arrived(&self) -> bool {
        self.next.is_some() || self.decoder.held() > 0
    }

    /// Whether more bytes should be read from the connection.
    pub(super) fn wants_bytes(&self, shared: &Shared) -> bool {
        // A session that is backed up or blocked reads far ahead. Its client may write everything before it reads, and
        // the end of its input must be seen.
        match self.is_backed_up || self.blocked.is_some() || self.loans.are_stuck(shared.is_memory_low) {
            true => self.decoder.held() <= REDIS_READ_AHEAD_BYTES_MAX,
            false => self.next.is_none() || self.decoder.held() <= shared.window_bytes(),
        }
    }

    /// Whether the session is ending, so that the commands of its jobs that have not run yet never will.
    pub(super) fn is_cut_short(&self) -> bool {
        self.stage.drops_requests() || self.is_let_go
    }

    /// Drops the requests that have not started.
    pub(super) fn drop_requests(&mut self) {
        (self.decoder, self.next, self.multi) = Default::default();
    }

    /// Whether the session has had its share of this turn, or its output waits for other nodes.
    pub(super) fn has_used_turn(&self) -> bool {
        self.turn_requests >= REQUESTS_PER_CONNECTION_PER_TURN
            || self.out.len() >= READ_BYTES_PER_TURN
            || self.subscriber.is_held()
    }

    /// Bytes of the session's requests that are in memory.
    pub(super) fn held(&self) -> usize {
        let queued = self.multi.as_ref().map_or(0, Multi::bytes);
        let pop = self.blocked.as_ref().map_or(0, |blocked| blocked.bytes());
        let next = if let Some(Request::Call(call)) = &self.next { weight(&call.args) } else { 0 };
        self.decoder.held()
            + next
            + pop
            + self.pipeline.bytes()
            + queued
            + self.watched_bytes
            + self.subscriber.bytes()
            + self.loans.bytes()
    }
}

impl ReplyMode {
    /// Counts one reply, and returns whether it is sent.
    pub(super) fn take(&mut self) -> bool {
        let is_sent = *self == Self::On;
        if let Self::Skip(left) = *self {
            *self = if left > 1 { Self::Skip(left - 1) } else { Self::On };
        }
        is_sent
    }
}
