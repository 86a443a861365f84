//! The source and the target of a mirror during one turn, which is the time for which it holds the lock, and the calls
//! to them. A call that may succeed later is retried until it does, and the lock is renewed meanwhile.

use crate::clusters::{Notice, Side, Wait, Watching, rest};
use crate::lease::Lease;
use crate::limits::CALL_BYTES;
use crate::link::{Link, Trip};
use crate::opening::Keyspace;
use crate::run::Settings;
use crate::{Error, may_pass, mismatch};
use bytes::Bytes;
use gtstore_protocol::client::{self, Answer, Call, ErrorKind, Item, Outcome};
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::wire::client::{Action, Command, Condition, KeyResult, Reason, Status};
use gtstore_values::mirror::{Order, Reply};
use std::collections::VecDeque;

pub(crate) struct Ends<'a> {
    pub(crate) clusters: &'a mut dyn Watching,
    pub(crate) settings: &'a Settings,
    pub(crate) source: End,
    pub(crate) target: End,
    pub(crate) lease: Lease,
}

pub(crate) struct End {
    pub(crate) keyspace: Keyspace,
    pub(crate) link: Link,
}

/// A call that only reads, with the bytes that it is expected to move.
pub(crate) struct Read {
    pub(crate) call: Call,
    pub(crate) bytes: usize,
}

/// A mirror's request to the leader of one key of the copy, to change that key.
pub(crate) struct Write {
    pub(crate) key: Key,
    /// The request without its deadline, which `End::fenced` adds each time that it is sent.
    action: Action,
}

impl Write {
    pub(crate) fn bytes(&self) -> usize {
        let order = if let Action::Mirror { order, .. } = &self.action { order.len() } else { 0 };
        CALL_BYTES + self.key.len() + order
    }
}

impl End {
    pub(crate) fn item(&self, key: &Key) -> Item {
        Item::new(&self.keyspace.name, key.clone())
    }

    /// The call that runs an action on a key.
    pub(crate) fn command(&self, key: &Key, action: Action) -> Call {
        Command::new(Condition::Always, action).call(self.item(key))
    }

    /// Builds the call for a mirror's read-only request to a key's leader.
    pub(crate) fn asking(&self, key: &Key, order: &Order) -> Call {
        self.command(key, order.action(self.keyspace.id, None))
    }

    pub(crate) fn writing(&self, key: Key, order: &Order) -> Write {
        Write { key, action: order.action(self.keyspace.id, None) }
    }

    /// Builds the call for a write that the target refuses from `time` on.
    pub(crate) fn fenced(&self, write: &Write, time: WallMs) -> Call {
        let mut action = write.action.clone();
        if let Action::Mirror { until, .. } = &mut action {
            *until = Some(time);
        }
        self.command(&write.key, action)
    }
}

impl Ends<'_> {
    pub(crate) fn end(&mut self, side: Side) -> &mut End {
        match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        }
    }

    /// Sends reads, and retries each until it has succeeded or failed permanently. The outcomes are in the order of
    /// `reads`.
    pub(crate) fn read_all(&mut self, side: Side, reads: Vec<Read>) -> Result<Vec<Outcome>, Error> {
        let mut outcomes = vec![None; reads.len()];
        let mut queue: VecDeque<_> = reads.into_iter().enumerate().collect();
        while !queue.is_empty() {
            self.keep_turn()?;
            let round = self.end(side).link.take(&mut queue, |(_, read)| read.bytes);
            let calls = round.items.iter().map(|(_, read)| read.call.clone()).collect();
            let mut failure = None;
            for ((at, read), outcome) in round.items.into_iter().zip(self.send(side, calls, round.bytes)?) {
                match outcome {
                    Err(error) if may_pass(&error) => {
                        queue.push_back((at, read));
                        failure = Some(error);
                    }
                    outcome => outcomes[at] = Some(outcome),
                }
            }
            failure.map_or(Ok(()), |error| self.wait_for(side, &error.text))?;
        }
        Ok(outcomes.into_iter().flatten().collect())
    }

    /// Has the leaders of a strong copy carry out writes, and returns their replies.
    pub(crate) fn order_all(&mut self, writes: Vec<Write>) -> Result<Vec<Reply>, Error> {
        let mut replies = vec![None; writes.len()];
        let mut queue: VecDeque<_> = writes.into_iter().enumerate().collect();
        while !queue.is_empty() {
            let round = self.target.link.take(&mut queue, |(_, write)| write.bytes());
            let outcomes = self.write_round(round.bytes, |target, until| {
                round.items.iter().map(|(_, write)| target.fenced(write, until)).collect()
            })?;
            let mut failure = None;
            for ((at, write), outcome) in round.items.into_iter().zip(outcomes) {
                match outcome.and_then(carried).map(Reply::decode) {
                    Ok(Some(Reply::Late)) => failure = Some("a write has come after its time".to_owned()),
                    Ok(None) => failure = Some("a reply was lost with a node".to_owned()),
                    Ok(reply) => replies[at] = reply,
                    Err(error) if may_pass(&error) => failure = Some(error.text),
                    Err(error) => return Err(about(Side::Target, &write.key, &error)),
                }
                queue.extend(replies[at].is_none().then_some((at, write)));
            }
            failure.map_or(Ok(()), |why| self.wait_to_write(&why))?;
        }
        Ok(replies.into_iter().flatten().collect())
    }

    /// Sends one batch of writes. `make` builds the calls, given the time from which the target must refuse them. When
    /// this function returns, none of the writes can be applied any more.
    pub(crate) fn write_round(
        &mut self,
        bytes: usize,
        make: impl FnOnce(&End, WallMs) -> Vec<Call>,
    ) -> Result<Vec<Outcome>, Error> {
        let until = self.fence(self.target.link.timeout_ms(bytes))?;
        let outcomes = self.send(Side::Target, make(&self.target, until), bytes);
        let is_unknown = |outcome: &Outcome| outcome.as_ref().is_err_and(|it| it.kind == ErrorKind::Unknown);
        if outcomes.as_ref().map_or(true, |outcomes| outcomes.iter().any(is_unknown)) {
            self.outwait(until)?;
        }
        outcomes
    }

    /// Pauses after a failed write. The target's clocks may have been adjusted, so the lock is renewed before the next
    /// write, which reads the target's time again.
    pub(crate) fn wait_to_write(&mut self, why: &str) -> Result<(), Error> {
        self.lease.renew_soon();
        self.wait_for(Side::Target, why)
    }

    /// Reports a failure, and pauses before the next attempt.
    pub(crate) fn wait_for(&mut self, side: Side, why: &str) -> Result<(), Error> {
        self.clusters.tell(Notice::Waits(format!("{side}: {why}")));
        rest(self.clusters)?;
        if side == Side::Target {
            self.restart_silence();
        }
        Ok(())
    }

    /// Restarts the timer after which a source that has not answered counts as lost. A promotion does not wait for such
    /// a source. Call this when the source has answered, and also after waiting for the target, because the mirror has
    /// not listened to the source meanwhile.
    pub(crate) fn restart_silence(&mut self) {
        self.lease.heard_at = self.clusters.now().mono;
    }

    /// Retries a step until it succeeds or fails permanently.
    pub(crate) fn insist<T>(
        &mut self,
        side: Side,
        mut step: impl FnMut(&mut dyn Watching) -> Result<T, client::Error>,
    ) -> Result<T, Error> {
        loop {
            match step(self.clusters) {
                Err(error) if may_pass(&error) => self.wait_for(side, &error.text)?,
                done => return done.map_err(|error| fatal(side, error)),
            }
            // The calls that renew the lock are retried by this function too, and all go to the target. Renewing only
            // while the source is retried avoids recursion.
            if side == Side::Source {
                self.keep_turn()?;
            }
        }
    }

    /// Sends one batch of calls, and adjusts the size and timeout of later batches to how long it took.
    fn send(&mut self, side: Side, calls: Vec<Call>, bytes: usize) -> Result<Vec<Outcome>, Error> {
        let (timeout_ms, began) = (self.end(side).link.timeout_ms(bytes), self.clusters.now().mono);
        let outcomes = self.clusters.call_all(side, calls, Wait::Patient { timeout_ms });
        let took_ms = self.clusters.now().mono.micros_since(began) / 1000;
        if side == Side::Target || outcomes.iter().any(Result::is_ok) {
            self.restart_silence();
        }
        let mut errors = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
        if errors.clone().any(|error| error.reason == Some(Reason::UnknownKeyspace)) {
            return Err(replaced(side));
        }
        let is_slow = took_ms >= u64::from(timeout_ms) / 2;
        let is_congested =
            errors.any(|it| may_pass(it) && (is_slow || it.reason == Some(Reason::Overloaded)));
        self.end(side).link.learn(Trip { calls: outcomes.len(), bytes, took_ms, is_congested });
        Ok(outcomes)
    }
}

/// Extracts the encoded reply from the answer to a mirror's request or a Redis command. A command whose key has changed
/// since it was read yields a `Conflict` error.
pub fn carried(answer: Answer) -> Result<Bytes, client::Error> {
    let values = if let Answer::Found { values, .. } = &answer { &values[..] } else { &[] };
    let status = match KeyResult::of_values(values) {
        KeyResult::Redis(replies) => return Ok(replies.encoded()),
        KeyResult::Effect(effect) => effect.status,
        _ => Status::WrongKind,
    };
    Err(match status {
        Status::Unmet | Status::Full => client::Error::new(ErrorKind::Conflict, status.to_string()),
        Status::TooLarge => client::Error::new(
            ErrorKind::Refused,
            "the value is over the keyspace's limit; raise that with `gtstore keyspace set --max-value-bytes`",
        ),
        _ => client::Error::new(ErrorKind::Refused, "the reply does not match the mirror's request"),
    })
}

/// Decodes a leader's reply to a mirror's read-only request.
pub(crate) fn reply_in(side: Side, key: &[u8], outcome: Outcome) -> Result<Reply, Error> {
    Reply::decode(outcome.and_then(carried).map_err(|error| about(side, key, &error))?).ok_or_else(mismatch)
}

/// Builds the error for a permanent failure on one key, naming the key and the side.
pub(crate) fn about(side: Side, key: &[u8], error: &client::Error) -> Error {
    client::Error::new(error.kind, format!("the key {} at {side}: {}", quoted(key), error.text)).into()
}

/// Builds the error with which the mirror gives up its lock after a call has failed permanently.
pub(crate) fn fatal(side: Side, error: client::Error) -> Error {
    if error.reason == Some(Reason::UnknownKeyspace) { replaced(side) } else { side.blame(error).into() }
}

pub(crate) fn replaced(side: Side) -> Error {
    Error::Changed(format!("the keyspace at {side} has been changed, flushed, deleted, renamed or made anew"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clusters::{Clusters, Heard};
    use crate::limits::{SILENCE_MS, Sizes};
    use gtstore_protocol::client::watcher::Manner;
    use gtstore_protocol::mutant::Planted;
    use gtstore_protocol::ring::Table;
    use gtstore_protocol::types::{Instant, Now};
    use gtstore_protocol::wire::watch::WatchFrom;

    /// Two clusters that answer nothing. Each call and each pause lasts as long as the source may be silent.
    struct Stalled(Instant);

    fn timeout() -> client::Error {
        client::Error::new(ErrorKind::Unknown, "no answer in time")
    }

    impl Clusters for Stalled {
        fn now(&mut self) -> Now {
            Now { mono: self.0, wall: WallMs(0) }
        }

        fn is_interrupted(&mut self) -> bool {
            false
        }

        fn pause(&mut self, _: u64) {
            self.0 = self.0.after_ms(SILENCE_MS);
        }

        fn table(&mut self, _: Side) -> Result<Table, client::Error> {
            Err(timeout())
        }

        fn call_all(&mut self, _: Side, calls: Vec<Call>, _: Wait) -> Vec<Outcome> {
            self.pause(SILENCE_MS);
            calls.iter().map(|_| Err(timeout())).collect()
        }

        fn tell(&mut self, _: Notice) {}
    }

    impl Watching for Stalled {
        fn random(&mut self) -> u128 {
            0
        }

        fn watch(&mut self, _: Side, _: WatchFrom, _: Manner) -> Result<(), client::Error> {
            Err(timeout())
        }

        fn next_batch(&mut self, _: Side, _: u64) -> Result<Heard, client::Error> {
            Err(timeout())
        }

        fn list_copy(&mut self, _: bool) -> Result<Option<Vec<Key>>, client::Error> {
            Err(timeout())
        }
    }

    #[test]
    fn a_slow_target_does_not_make_the_source_count_as_lost() {
        let settings = Settings {
            source: "data".to_owned(),
            copy: "data".to_owned(),
            replaces: false,
            timeout_ms: 2000,
            sizes: Sizes::USUAL,
            planted: Planted::NONE,
        };
        let end = || End { keyspace: Keyspace::example(), link: Link::new(settings.timeout_ms) };
        let mut clusters = Stalled(Instant(0));
        let lease = Lease::new("holder", Instant(0));
        let mut ends =
            Ends { clusters: &mut clusters, settings: &settings, source: end(), target: end(), lease };
        for side in [Side::Target, Side::Source] {
            let get = Call::Get { item: Item::new("data", "key".to_owned()) };
            ends.send(side, vec![get], CALL_BYTES).unwrap();
            assert_eq!(ends.lease.is_source_silent(ends.clusters.now().mono), side == Side::Source);
            ends.wait_for(side, "it is down").unwrap();
            assert_eq!(ends.lease.is_source_silent(ends.clusters.now().mono), side == Side::Source);
        }
    }
}
