//! A session's requests that are decoded and have not started.
//!
//! Commands on different keys must take effect in their order, and one round trip each would make a pipeline slow. So
//! consecutive ones are *bundled* into one transaction, in which no order can be seen.

use crate::limits::{REDIS_BUNDLE_BYTES_MAX, REDIS_BUNDLE_CALLS_MIN};
use crate::redis::resp::Fault;
use bytes::Bytes;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::{Class, Flags};
use std::collections::VecDeque;

/// What a client has sent.
#[derive(Debug)]
pub(super) enum Request {
    Call(Call),
    /// An unknown command, or a wrong number of arguments.
    Invalid(Reply),
    /// The last request, which gets this error.
    Fault(Fault),
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    requests: VecDeque<Request>,
    bytes: usize,
}

impl Request {
    fn bytes(&self) -> usize {
        match self {
            Self::Call(call) => weight(&call.args),
            Self::Invalid(_) | Self::Fault(_) => 0,
        }
    }

    fn writes(&self) -> bool {
        matches!(self, Self::Call(call) if call.spec.flags.has(Flags::WRITE))
    }

    /// Its key, if it may be bundled. One with several keys could make the whole transaction optimistic.
    fn bundled_key(&self) -> Option<&Bytes> {
        let Self::Call(call) = self else { return None };
        let is_plain = matches!(call.spec.class, Class::Keys(_)) && !call.spec.flags.has(Flags::BLOCKING);
        let mut keys = call.keys();
        keys.next().filter(|_| is_plain && keys.next().is_none())
    }
}

impl Backlog {
    pub(super) fn push_back(&mut self, request: Request) {
        self.bytes += request.bytes();
        self.requests.push_back(request);
    }

    pub(super) fn push_front(&mut self, request: Request) {
        self.bytes += request.bytes();
        self.requests.push_front(request);
    }

    pub(super) fn pop_front(&mut self) -> Option<Request> {
        self.requests.pop_front().inspect(|request| self.bytes -= request.bytes())
    }

    /// Takes the first requests, at most `calls_max`, if they may run and are worth a transaction.
    pub(super) fn take_bundle(
        &mut self,
        calls_max: usize,
        may_run: impl Fn(&Call) -> bool,
    ) -> Option<Vec<Call>> {
        let (mut room, mut writes) = (REDIS_BUNDLE_BYTES_MAX, false);
        let mut keys = self.requests.iter().take(calls_max).map_while(|request| {
            room = room.checked_sub(request.bytes())?;
            let key =
                request.bundled_key().filter(|_| matches!(request, Request::Call(call) if may_run(call)));
            key.inspect(|_| writes |= request.writes())
        });
        let first = keys.next()?;
        let (count, are_one) =
            keys.fold((1, true), |(count, are_one), key| (count + 1, are_one && key == first));
        if are_one || count < if writes { REDIS_BUNDLE_CALLS_MIN.1 } else { REDIS_BUNDLE_CALLS_MIN.0 } {
            return None;
        }
        let call = |_| if let Some(Request::Call(call)) = self.pop_front() { Some(call) } else { None };
        Some((0..count).filter_map(call).collect())
    }

    /// Whether one more request could be part of a bundle of `calls_max`.
    pub(super) fn may_grow(&self, calls_max: usize) -> bool {
        let is_open = self.requests.back().is_none_or(|last| last.bundled_key().is_some());
        is_open && self.requests.len() < calls_max && self.bytes < REDIS_BUNDLE_BYTES_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Memory of the requests.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Bytes that arguments take in memory.
pub(super) fn weight(args: &[Bytes]) -> usize {
    size_of_val(args) + args.iter().map(Bytes::len).sum::<usize>()
}
