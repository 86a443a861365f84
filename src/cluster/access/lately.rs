//! Tracks the clients that switching to the secure mode would cut off: those that read or write keys without a login,
//! or without TLS.

use crate::limits::CLIENTS_LISTED_MAX;
use core::net::IpAddr;
use gtstore_protocol::limits::access::CLIENT_SEEN_LATELY_MS;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::field::Max;
use gtstore_protocol::wire::layout::structs;
use std::collections::BTreeMap;

/// A kind of client on one host. The port is left out, since many clients connect anew for each request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Source {
    host: IpAddr,
    protocol: &'static str,
    is_anonymous: bool,
    is_plain: bool,
}

/// A client without a login or without TLS, as a server reports it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unready {
    /// The client's IP address.
    pub host: String,
    /// The client's protocol: `native`, `http` or `redis`.
    pub protocol: String,
    /// The client has no login.
    pub is_anonymous: bool,
    /// The client does not use TLS.
    pub is_plain: bool,
    /// The time since the client last read or wrote a key, in milliseconds; at most [`CLIENT_SEEN_LATELY_MS`].
    pub idle_ms: u64,
    /// A connection on which the client has read or written a key is still open.
    pub is_connected: bool,
}

/// The encoding of a short text: long enough for an IP address.
type Word = Max<64>;

structs! {
    Unready { host: Word, protocol: Word, is_anonymous, is_plain, idle_ms, is_connected }
}

/// When each client (by host and protocol) without a login or without TLS last read or wrote a key.
#[derive(Debug, Default)]
pub(super) struct Lately(BTreeMap<Source, Instant>);

impl Source {
    pub(super) fn new(host: IpAddr, protocol: &'static str, is_anonymous: bool, is_plain: bool) -> Self {
        Self { host: host.to_canonical(), protocol, is_anonymous, is_plain }
    }
}

impl Lately {
    /// Records that a client has used a key. If too many clients are recorded, the one that has been idle for longest
    /// is forgotten.
    pub(super) fn note(&mut self, source: Source, now: Instant) {
        self.0.insert(source, now);
        if self.0.len() > CLIENTS_LISTED_MAX
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, at)| **at)
        {
            self.0.remove(&oldest);
        }
    }

    /// The clients without a login or without TLS that were seen lately or are `connected`. The connected ones come
    /// first.
    pub(super) fn list(&self, connected: impl Iterator<Item = Source>, now: Instant) -> Vec<Unready> {
        let idle_ms = |at: &Instant| (now.micros_since(*at) / 1000).min(CLIENT_SEEN_LATELY_MS);
        let mut all: BTreeMap<Source, (u64, bool)> =
            self.0.iter().map(|(&source, at)| (source, (idle_ms(at), false))).collect();
        connected.for_each(|source| all.entry(source).or_insert((CLIENT_SEEN_LATELY_MS, false)).1 = true);
        let unready = |(source, (idle_ms, is_connected)): (Source, (u64, bool))| Unready {
            host: source.host.to_string(),
            protocol: source.protocol.to_owned(),
            is_anonymous: source.is_anonymous,
            is_plain: source.is_plain,
            idle_ms,
            is_connected,
        };
        let mut listed: Vec<Unready> = all.into_iter().map(unready).collect();
        listed.retain(|client| client.is_connected || client.idle_ms < CLIENT_SEEN_LATELY_MS);
        listed.sort_by_key(|client| (!client.is_connected, client.idle_ms));
        listed.truncate(CLIENTS_LISTED_MAX);
        listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(host: u16) -> Source {
        Source::new(core::net::Ipv4Addr::from(u32::from(host)).into(), "http", true, true)
    }

    #[test]
    fn the_latest_clients_are_listed_and_a_connected_one_is_never_forgotten() {
        let (mut lately, at) = (Lately::default(), |ms| Instant(0).after_ms(ms));
        (0..1000).for_each(|host| lately.note(source(host), at(host.into())));
        let listed = lately.list([source(1)].into_iter(), at(1000));
        assert_eq!((lately.0.len(), listed.len()), (CLIENTS_LISTED_MAX, CLIENTS_LISTED_MAX));
        assert_eq!([&listed[0].host, &listed[1].host], ["0.0.0.1", "0.0.3.231"]);
        assert_eq!(lately.list([source(1)].into_iter(), at(1000 + CLIENT_SEEN_LATELY_MS)), listed[..1]);
    }
}
