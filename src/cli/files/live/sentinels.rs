//! What the source's sentinels say of it. It does no I/O.
//!
//! Each sentinel publishes a *hello* at the master every two seconds, and so it is in the replication stream. A hello
//! names the master and the epoch of that choice. After a failover the old master gets hellos that name the new one,
//! some ten seconds before it is demoted.

use super::address::Peer;
use super::changes::is;
use super::doubt::Doubt;
use crate::limits::{SENTINEL_DEMOTES_WITHIN, SENTINEL_HELLO_WITHIN, SOURCE_PEERS_MAX};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Instant;
use twox_hash::XxHash3_64;

const CHANNEL: &str = "__sentinel__:hello";

#[derive(Clone)]
pub(super) struct Sentinels {
    /// The addresses that are known to be the source's.
    own: Vec<Peer>,
    /// The time by which the first hello has come, if the source may have sentinels.
    first_due: Option<Instant>,
    /// The latest choice, by the hash of the name that the sentinels have for the master.
    choices: BTreeMap<u64, Choice>,
    /// When each sentinel was last heard, by the hash of its id.
    heard_at: BTreeMap<u64, Instant>,
}

/// The master that sentinels have chosen in an epoch.
#[derive(Clone)]
struct Choice {
    master: Peer,
    epoch: u64,
    /// When the choice was first heard, and the replication id of the stream that brought it.
    since: Instant,
    history: String,
}

impl Sentinels {
    /// Begins to listen at `now`. A source without subscribers has no sentinels, because each of them subscribes.
    pub(super) fn new(own: Vec<Peer>, has_subscribers: bool, now: Instant) -> Self {
        let first_due = has_subscribers.then(|| now + SENTINEL_HELLO_WITHIN);
        Self { own, first_due, choices: BTreeMap::new(), heard_at: BTreeMap::new() }
    }

    /// Takes a command of the stream with the replication id `history`. Returns the new master if the command shows
    /// that the stream is that of a replaced one.
    ///
    /// A failover gives the new master's stream a new id. So a stream that brings two choices under one id is the old
    /// master's. It has then gone on beyond the promotion, and the new master cannot continue it.
    pub(super) fn note(&mut self, words: &[Bytes], history: &str, now: Instant) -> Option<Peer> {
        let [command, channel, hello] = words else { return None };
        if !is(command, "publish") || channel != CHANNEL {
            return None;
        }
        let fields = Vec::from_iter(str::from_utf8(hello).ok()?.splitn(9, ','));
        let [_, _, id, _, name, host, port, epoch] = fields[..] else { return None };
        let (master, epoch) = (Peer::parse(host, port)?, epoch.parse().ok()?);
        let [id, name] = [id, name].map(|text| XxHash3_64::oneshot(text.as_bytes()));
        if self.choices.get(&name).is_some_and(|known| epoch < known.epoch) {
            return None;
        }
        insert_capped(&mut self.heard_at, id, now);
        if self.choices.get(&name).is_some_and(|known| epoch == known.epoch) {
            return None;
        }
        let choice = Choice { master: master.clone(), epoch, since: now, history: history.to_owned() };
        let earlier = insert_capped(&mut self.choices, name, choice)?;
        (earlier.history == history && earlier.master != master && !self.own.contains(&master))
            .then_some(master)
    }

    /// Why it is too early to trust the sentinels' silence about a failover. One that came just before their first
    /// hello shows only when they demote the old master, since the source may have addresses that are unknown here.
    pub(super) fn doubt(&self, now: Instant) -> Option<Doubt> {
        if self.choices.is_empty() && self.first_due.is_some_and(|due| now < due) {
            return Some(Doubt::Unasked);
        }
        let is_open =
            |it: &&Choice| !self.own.contains(&it.master) && now < it.since + SENTINEL_DEMOTES_WITHIN;
        self.choices.values().find(is_open).map(|choice| Doubt::Named(choice.master.clone()))
    }

    /// Takes over the sentinels that an earlier link has heard, so that a minority of them does not pass for all.
    pub(super) fn knowing(self, earlier: Option<&Self>) -> Self {
        Self { heard_at: earlier.map(|it| it.heard_at.clone()).unwrap_or_default(), ..self }
    }

    /// Whether most sentinels have kept to their choice since `time`. A minority may be cut off with the old master,
    /// and a lone one may have been so before the others could be heard.
    pub(super) fn vouch_since(&self, time: Instant) -> bool {
        self.heard_at.len() > 1 && !self.are_silent_since(time)
    }

    /// Whether the source has sentinels, and at most half of them have been heard since `time`.
    pub(super) fn are_silent_since(&self, time: Instant) -> bool {
        let heard = self.heard_at.values().filter(|&&at| at >= time).count();
        !self.heard_at.is_empty() && heard * 2 <= self.heard_at.len()
    }
}

/// Inserts a value unless the map is full, and returns the one that it replaces.
fn insert_capped<T>(map: &mut BTreeMap<u64, T>, key: u64, value: T) -> Option<T> {
    if map.len() < SOURCE_PEERS_MAX || map.contains_key(&key) { map.insert(key, value) } else { None }
}
