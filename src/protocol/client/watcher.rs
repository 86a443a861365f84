//! The client's side of watches: any number of them on one connection, which moves to another node when it fails.
//!
//! ```text
//! Resting --Locate--> Locating --Dial--> Dialing --> Up
//!    ^-- no address left --'  '-- next address <-- closed, silent or unavailable
//! ```
//! Each watch remembers its latest position, and the next node goes on from there.

use super::{Error, ErrorKind};
use crate::limits::tls::PASSWORD_WELCOME_MS;
use crate::limits::{REDIAL_MS, REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use crate::machine::Machine;
use crate::types::{Instant, Now, RequestId};
use crate::wire::client::Rejection;
use crate::wire::watch::{Batch, Cause, Subject, WatchEvent, WatchFrom, WatchReply, WatchRequest};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Identifies a watch. Ids are never reused.
pub type WatchId = u64;

/// An event for a [`Watcher`].
#[derive(Clone, Debug)]
pub enum Input {
    /// Begins a watch, and asks for its first batch.
    Begin(WatchId, Subject, WatchFrom),
    /// The caller has dealt with a watch's batch, and wants the next.
    Next(WatchId),
    /// Ends a watch.
    End(WatchId),
    /// The answer to [`Output::Locate`]: addresses of nodes, in order of preference.
    Located(Vec<String>),
    /// The dialed server is a node that serves watches.
    Up,
    /// The dial has failed or the connection has closed, for this reason.
    Down(String),
    /// A reply has arrived.
    Reply(RequestId, WatchReply),
    /// The deadline has passed.
    Tick,
}

/// What a [`Watcher`] asks for. Carry these out in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Find the addresses of nodes.
    Locate,
    /// Act on the connection.
    Link(Link),
    /// The next batch of a watch, which may be empty. An error ends the watch.
    Batch(WatchId, Result<Batch, Error>),
}

/// An action on the one connection.
#[derive(Clone, PartialEq, Debug)]
pub enum Link {
    /// Connect to this address.
    Dial(String),
    /// Send a request.
    Send(RequestId, WatchRequest),
    /// Close the connection, and report no further events of it.
    Hangup,
}

/// The client's state machine for all watches on one connection.
#[derive(Debug, Default)]
pub struct Watcher {
    /// How long a node may hold a request, in milliseconds.
    wait_ms: u32,
    manner: Manner,
    /// How much longer than usual a reply may take, in milliseconds.
    grace_ms: u32,
    watches: BTreeMap<WatchId, Watch>,
    /// The watches with a request in flight, ordered by the time at which the client gives up on the node's reply.
    asked: BTreeSet<(Instant, WatchId)>,
    state: State,
    addrs: VecDeque<String>,
    /// How often all addresses have been tried since the last batch. The backoff doubles with it.
    rounds: u32,
    trouble: Option<String>,
}

/// Options for the watches of a mirror, which is the process that keeps a standby copy of a keyspace.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Manner {
    /// Whether events carry digests instead of values.
    pub wants_digests: bool,
    /// Whether the reply timeout grows after each reply that misses it, so that a batch can cross a slow link.
    pub is_patient: bool,
}

#[derive(Debug)]
struct Watch {
    subject: Subject,
    from: WatchFrom,
    is_wanted: bool,
    due: Option<Instant>,
    /// Whether the next `Synced` event, which says that the watch has caught up, is passed on to the caller. A node
    /// sends one after every reconnect, but the caller gets one only after the watch's start and after a `Reset`.
    owes_sync: bool,
}

/// The state of the connection. The `Instant` in a variant is its deadline.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Idle,
    Resting(Instant),
    Locating(Instant),
    Dialing(Instant),
    Up,
}

impl Watcher {
    /// A watcher whose watches each get a batch at least every `wait_ms`.
    #[must_use]
    pub fn new(wait_ms: u32) -> Self {
        Self { wait_ms, ..Self::default() }
    }

    /// Returns this watcher with the options that a mirror needs to keep a standby copy of a keyspace.
    #[must_use]
    pub fn in_manner(self, manner: Manner) -> Self {
        Self { manner, ..self }
    }

    /// Why changes may be missed at the moment: the node is cut off, or the last connection has failed and no batch
    /// has come since.
    #[must_use]
    pub fn trouble(&self) -> Option<&str> {
        self.trouble.as_deref()
    }

    fn ask(&mut self, now: Instant, id: WatchId, out: &mut Vec<Output>) {
        let Some(watch) = self.watches.get_mut(&id) else { return };
        if self.state != State::Up || !watch.is_wanted || watch.due.is_some() {
            return;
        }
        let due = now.after_ms(u64::from(self.wait_ms + REQUEST_TTL_MS + self.grace_ms));
        watch.due = Some(due);
        self.asked.insert((due, id));
        let (subject, from, wait_ms) = (watch.subject.clone(), watch.from.clone(), self.wait_ms);
        let request = match self.manner.wants_digests {
            true => WatchRequest::NextDigests { subject, from, wait_ms },
            false => WatchRequest::Next { subject, from, wait_ms },
        };
        out.push(Output::Link(Link::Send(RequestId(id), request)));
    }

    fn on_reply(&mut self, now: Instant, id: WatchId, reply: WatchReply, out: &mut Vec<Output>) {
        let Some(watch) = self.watches.get_mut(&id) else { return };
        let Some(due) = watch.due.take() else { return };
        self.asked.remove(&(due, id));
        if now.after_ms(self.grace_ms.into()) <= due {
            self.grace_ms /= 2;
        }
        match reply {
            WatchReply::Batch(mut batch) => {
                let trouble = batch.is_cut_off.then(|| "the node reaches too few of the others".to_owned());
                let is_empty = batch.events.is_empty();
                watch.take(&mut batch);
                out.push(Output::Batch(id, Ok(batch)));
                match trouble {
                    Some(why) if is_empty => self.move_on(now, why, out),
                    trouble => (self.rounds, self.trouble) = (0, trouble),
                }
            }
            WatchReply::Unavailable(why) => self.move_on(now, why, out),
            WatchReply::Refused { cause, text } => {
                out.push(Output::Batch(id, Err(error_of(cause, text))));
                self.end(id, out);
            }
        }
    }

    fn end(&mut self, id: WatchId, out: &mut Vec<Output>) {
        let Some(watch) = self.watches.remove(&id) else { return };
        watch.due.inspect(|&due| _ = self.asked.remove(&(due, id)));
        if self.watches.is_empty() {
            (self.state, self.addrs, self.rounds, self.trouble) = Default::default();
            out.push(Output::Link(Link::Hangup));
        } else if self.state == State::Up {
            out.push(Output::Link(Link::Send(RequestId(id), WatchRequest::End)));
        }
    }

    /// Closes the connection, and dials the next address.
    fn move_on(&mut self, now: Instant, why: String, out: &mut Vec<Output>) {
        out.push(Output::Link(Link::Hangup));
        self.asked.clear();
        self.watches.values_mut().for_each(|watch| watch.due = None);
        self.trouble = Some(why);
        self.dial_next(now, out);
    }

    fn dial_next(&mut self, now: Instant, out: &mut Vec<Output>) {
        self.state = if let Some(addr) = self.addrs.pop_front() {
            out.push(Output::Link(Link::Dial(addr)));
            State::Dialing(now.after_ms(PASSWORD_WELCOME_MS))
        } else {
            let (first_ms, most_ms) = REDIAL_MS;
            self.rounds += 1;
            State::Resting(now.after_ms((first_ms << (self.rounds - 1).min(16)).min(most_ms)))
        };
    }

    fn locate(&mut self, now: Instant, out: &mut Vec<Output>) {
        self.state = State::Locating(now.after_ms(2 * u64::from(REQUEST_TTL_MS)));
        out.push(Output::Locate);
    }

    fn tick(&mut self, now: Instant, out: &mut Vec<Output>) {
        match self.state {
            _ if self.deadline().is_none_or(|due| now < due) => {}
            State::Idle => {}
            State::Resting(_) | State::Locating(_) => self.locate(now, out),
            State::Dialing(_) | State::Up => {
                if self.manner.is_patient && self.state == State::Up {
                    self.grace_ms = (2 * self.grace_ms + REQUEST_TTL_MS).min(REQUEST_TTL_MS_MAX);
                }
                self.move_on(now, "a node has not answered in time".to_owned(), out);
            }
        }
    }
}

impl Watch {
    fn take(&mut self, batch: &mut Batch) {
        self.is_wanted = false;
        if let Some(position) = &batch.position {
            self.from = WatchFrom::Position(position.clone());
        }
        batch.events.retain(|event| {
            self.owes_sync |= *event == WatchEvent::Reset;
            *event != WatchEvent::Synced || std::mem::take(&mut self.owes_sync)
        });
    }
}

fn error_of(cause: Cause, text: String) -> Error {
    let (kind, reason) = match cause {
        Cause::UnknownKeyspace => (ErrorKind::Usage, Some(Rejection::UnknownKeyspace)),
        Cause::Invalid => (ErrorKind::Usage, None),
        Cause::Forbidden => (ErrorKind::Refused, None),
        Cause::TooMany => (ErrorKind::Failed, Some(Rejection::Overloaded)),
    };
    Error { reason: reason.map(Into::into), ..Error::new(kind, text) }
}

impl Machine for Watcher {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, Now { mono: now, .. }: Now, input: Input, out: &mut Vec<Output>) {
        match (input, self.state) {
            (Input::Begin(id, subject, from), state) => {
                self.watches.insert(id, Watch { subject, from, is_wanted: true, due: None, owes_sync: true });
                if state == State::Idle { self.locate(now, out) } else { self.ask(now, id, out) }
            }
            (Input::Next(id), _) => {
                self.watches.entry(id).and_modify(|watch| watch.is_wanted = true);
                self.ask(now, id, out);
            }
            (Input::End(id), _) => self.end(id, out),
            (Input::Located(addrs), State::Locating(_)) => {
                self.addrs = addrs.into();
                self.dial_next(now, out);
            }
            (Input::Up, State::Dialing(_)) => {
                self.state = State::Up;
                let ids: Vec<WatchId> = self.watches.keys().copied().collect();
                ids.into_iter().for_each(|id| self.ask(now, id, out));
            }
            (Input::Down(why), State::Dialing(_) | State::Up) => self.move_on(now, why, out),
            (Input::Reply(RequestId(id), reply), _) => self.on_reply(now, id, reply, out),
            (Input::Tick, _) => self.tick(now, out),
            (Input::Located(_) | Input::Up | Input::Down(_), _) => {}
        }
    }

    fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::Idle => None,
            State::Resting(at) | State::Locating(at) | State::Dialing(at) => Some(at),
            State::Up => self.asked.first().map(|&(due, _)| due),
        }
    }
}
