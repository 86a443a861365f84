//! Reads one server by SCAN and DUMP, a few keys at a time. A step that fails has kept nothing, and can be repeated.

use super::changes::Name;
use super::connection::{accepted, malformed, request, text_of, words_of};
use super::contents::{UNKNOWN_TYPE, UNREADABLE, record};
use super::origin::Master;
use super::patience::{at, is_final, lasting};
use super::source::{Dumped, Info, Source};
use super::{survey, typed, watch};
use crate::files::FAILURES_TOLD;
use crate::limits::{SCAN_BYTES, SCAN_EXPIRY_ATTEMPTS, SCAN_KEYS_MAX, SOURCE_INSPECT_EVERY};
use ahash::AHashSet;
use bytes::Bytes;
use gtstore_net::clock;
use gtstore_protocol::text::{counted, quoted};
use gtstore_values::rdb::payload::{Flaw, Payload, with_known_version};
use gtstore_values::reply::Reply;
use std::collections::BTreeSet;
use std::io;
use std::time::Instant;
use twox_hash::XxHash3_64;

pub(super) struct Scan<'a> {
    master: &'a Master,
    source: Source,
    /// The databases that are not finished. The first one is being read.
    databases: BTreeSet<u64>,
    walk: Walk,
    /// How many keys the next step reads. The source holds their values in memory, so it follows their size.
    count: usize,
    /// Whether the source has refused DUMP.
    lacks_dump: bool,
    /// Whether the source has refused PEXPIRETIME, which Redis has since 7.0.
    lacks_expiries: bool,
    /// When the source was last asked for INFO; `None` after an error, since a new connection may reach another server.
    inspected_at: Option<Instant>,
    /// Whether the source is known to have changed since the scan began.
    pub(super) has_changed: bool,
    /// How many keys have been read.
    pub(super) keys: u64,
    /// How many keys could not be read.
    unreadable: u64,
    /// Why the first of them could not be read, until the caller has told the user.
    pub(super) news: Option<String>,
    /// What the keys have that their records lack, each as a noun.
    unseen: BTreeSet<String>,
}

/// The progress in one database.
#[derive(Default)]
struct Walk {
    /// The cursor of the next SCAN; `None` before the first, and `"0"` after the last.
    cursor: Option<Bytes>,
    /// The keys that were listed, and are yet to be read.
    listed: Vec<Bytes>,
    /// The hashes of all keys that were listed, since SCAN repeats some when the source shrinks its table.
    seen: AHashSet<[u64; 2]>,
    /// How many of them were read with a TTL.
    expiring: u64,
}

impl<'a> Scan<'a> {
    /// Begins to read the database `picked`, or else all that have keys.
    pub(super) fn new(master: &'a Master, picked: Option<u64>) -> io::Result<Self> {
        let filled = BTreeSet::from_iter(master.info.databases().map(|(database, _)| database));
        if picked.is_none() && filled.is_empty() && !master.info.0.contains("# Keyspace") {
            return Err(lasting(
                "its INFO does not say which databases have keys; name one with --database N",
            ));
        }
        Ok(Self {
            master,
            source: Source::new(master.dialer.clone()),
            databases: picked.map_or_else(|| &filled | &[0].into(), |picked| [picked].into()),
            walk: Walk::default(),
            count: 1,
            lacks_dump: false,
            lacks_expiries: false,
            inspected_at: Some(Instant::now()),
            has_changed: false,
            keys: 0,
            unreadable: 0,
            news: None,
            unseen: BTreeSet::new(),
        })
    }

    /// The records of the next keys, which may be none; `None` at the end.
    pub(super) fn step(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(&database) = self.databases.first() else { return Ok(None) };
        self.advance(database).map(Some).inspect_err(|_| self.inspected_at = None)
    }

    /// What the source has, or may have, that the records lack. Each is a noun.
    pub(super) fn into_unseen(mut self) -> BTreeSet<String> {
        // Only this section has the modules' own fields. Without them, no module passes for unused.
        let fields = self.source.info("modules").map(|info| info.0).unwrap_or_default();
        self.unseen.extend(survey::module_data(&Info(fields + &self.master.info.0)));
        self.unseen
    }

    fn advance(&mut self, database: u64) -> io::Result<Vec<u8>> {
        if self.inspected_at.is_none_or(|at| at.elapsed() >= SOURCE_INSPECT_EVERY) {
            self.inspect()?;
        }
        if !self.walk.listed.is_empty() {
            return self.read(database).or_else(|error| self.single_out(database, error));
        }
        if self.walk.cursor.as_deref() != Some(b"0") {
            return self.list(database);
        }
        self.finish(database).map(|()| Vec::new())
    }

    fn inspect(&mut self) -> io::Result<Info> {
        let info = self.source.info("all")?;
        watch::check_same(&self.master.info, &info)?;
        self.has_changed |= watch::change(&self.master.info, &info).is_some();
        self.inspected_at = Some(Instant::now());
        Ok(info)
    }

    /// Lists the next keys. Returns the records of those in other masters' slots, whose values cannot be read.
    fn list(&mut self, database: u64) -> io::Result<Vec<u8>> {
        let (cursor, count) = (self.walk.cursor.as_deref().unwrap_or(b"0"), SCAN_KEYS_MAX.to_string());
        let question = request(&[b"SCAN", cursor, b"COUNT", count.as_bytes()]);
        let reply = self.source.run(database, vec![question]).map_err(|error| at("SCAN", &error))?.pop();
        let Some(Reply::Array(page)) = reply else { return Err(malformed()) };
        let Ok([Reply::Bulk(cursor), keys]) = <[Reply; 2]>::try_from(page) else { return Err(malformed()) };
        let mut keys = words_of(keys).ok_or_else(malformed)?;
        keys.retain(|key| self.walk.seen.insert([0, 1].map(|seed| XxHash3_64::oneshot_with_seed(seed, key))));
        let is_own = |key: &Bytes| self.master.slots.as_ref().is_none_or(|slots| slots.have(key));
        let (own, strays): (Vec<_>, Vec<_>) = keys.into_iter().partition(is_own);
        (self.walk.cursor, self.walk.listed) = (Some(cursor), own);
        let unread = Dumped { payload: UNKNOWN_TYPE.into(), expiry_ms: None };
        Ok(strays.into_iter().flat_map(|key| record(&Name { database, key }, &unread)).collect())
    }

    /// Fails if SCAN has listed too few keys, as behind a proxy that scans only one of its shards. Keys with a TTL are
    /// not compared, because a server counts them for a while after they have expired.
    fn finish(&mut self, database: u64) -> io::Result<()> {
        let info = self.inspect()?;
        let lasting_keys = info.lasting_keys().find(|it| it.0 == database).map_or(0, |it| it.1);
        let listed = self.walk.seen.len() as u64 - self.walk.expiring;
        if listed < lasting_keys && !self.has_changed {
            return Err(lasting(format!(
                "database {database} has {} without a TTL, and SCAN has listed only {listed}",
                counted(lasting_keys, "key")
            )));
        }
        self.databases.pop_first();
        self.walk = Walk::default();
        Ok(())
    }

    fn read(&mut self, database: u64) -> io::Result<Vec<u8>> {
        let left = self.walk.listed.len().saturating_sub(self.count);
        let keys = self.walk.listed[left..].to_vec();
        let (payloads, expiries) = (self.payloads(database, &keys)?, self.expiries(database, &keys)?);
        let (mut records, count) = (Vec::new(), keys.len());
        for ((key, payload), expiry) in keys.into_iter().zip(payloads).zip(expiries) {
            let Some(payload) = payload.filter(|_| expiry != -2) else { continue };
            let dumped = Dumped { payload, expiry_ms: expiry.try_into().ok() };
            records.extend(record(&Name { database, key }, &dumped));
            self.walk.expiring += u64::from(dumped.expiry_ms.is_some());
            self.keys += 1;
        }
        self.walk.listed.truncate(left);
        self.count = (count * SCAN_BYTES / records.len().max(1)).clamp(1, SCAN_KEYS_MAX.min(2 * self.count));
        Ok(records)
    }

    /// Finds the key that has made a read fail for good: by reading single keys next, or because it was the only one.
    /// Returns the record of that key.
    fn single_out(&mut self, database: u64, error: io::Error) -> io::Result<Vec<u8>> {
        if !is_final(&error) {
            return Err(error);
        }
        // The source may have refused a command for that key alone. If the fault is its own, INFO fails too.
        (self.lacks_dump, self.lacks_expiries, self.inspected_at) = (false, false, None);
        let was_alone = std::mem::replace(&mut self.count, 1) == 1;
        let Some(key) = self.walk.listed.pop_if(|_| was_alone) else { return Ok(Vec::new()) };
        self.unreadable += 1;
        self.news = (self.unreadable <= FAILURES_TOLD)
            .then(|| format!("does not let {} in database {database} be read: {error}", quoted(&key)));
        Ok(record(&Name { database, key }, &Dumped { payload: UNREADABLE.into(), expiry_ms: None }))
    }

    /// The payload of each key; `None` if it is gone. Where that of DUMP cannot be read, other commands get the value.
    fn payloads(&mut self, database: u64, keys: &[Bytes]) -> io::Result<Vec<Option<Bytes>>> {
        let dumped = if self.lacks_dump { None } else { self.try_each(database, "DUMP", keys)? };
        let Some(replies) = dumped else {
            self.lacks_dump = true;
            return typed::payloads(&mut self.source, database, keys, &self.master.info, &mut self.unseen);
        };
        let (mut payloads, mut others) = (vec![None; keys.len()], Vec::new());
        for (at, reply) in replies.into_iter().enumerate() {
            match reply {
                Reply::Nil => {}
                Reply::Bulk(ref payload) if let Some(payload) = readable(payload) => {
                    payloads[at] = Some(payload);
                }
                _ => others.push(at),
            }
        }
        let other_keys = Vec::from_iter(others.iter().map(|&at| keys[at].clone()));
        let typed =
            typed::payloads(&mut self.source, database, &other_keys, &self.master.info, &mut self.unseen)?;
        others.into_iter().zip(typed).for_each(|(at, payload)| payloads[at] = payload);
        Ok(payloads)
    }

    /// The time at which each key expires, or -1 for never, or -2 if the key is gone.
    fn expiries(&mut self, database: u64, keys: &[Bytes]) -> io::Result<Vec<i64>> {
        if !self.lacks_expiries {
            if let Some(replies) = self.try_each(database, "PEXPIRETIME", keys)? {
                return replies.into_iter().map(integer_of).collect();
            }
            self.lacks_expiries = true;
        }
        // Each PTTL stands between two readings of the source's clock. If they differ, the key is asked for again.
        let (mut expiries, mut inexact) = (vec![0; keys.len()], Vec::from_iter(0..keys.len()));
        for _ in 0..SCAN_EXPIRY_ATTEMPTS {
            let (asked, time) = (std::mem::take(&mut inexact), || request(&["TIME"]));
            if asked.is_empty() {
                break;
            }
            let questions = asked.iter().flat_map(|&at| [request(&[&b"PTTL"[..], &keys[at]]), time()]);
            let replies = self.source.ask_in(database, [time()].into_iter().chain(questions).collect())?;
            for (at, replies) in asked.into_iter().zip(replies.windows(3).step_by(2)) {
                let (before, ttl, after) = (time_ms(&replies[0]), replies[1].clone(), time_ms(&replies[2]));
                let (ttl, now) =
                    (integer_of(accepted(ttl)?)?, after.unwrap_or(clock::wall().0.cast_signed()));
                expiries[at] = if ttl < 0 { ttl } else { now.saturating_add(ttl) };
                inexact.extend((ttl >= 0 && before != after).then_some(at));
            }
        }
        Ok(expiries)
    }

    /// Runs a command for each key. Returns `None` if the source refuses it for good.
    fn try_each(&mut self, database: u64, command: &str, keys: &[Bytes]) -> io::Result<Option<Vec<Reply>>> {
        let questions = keys.iter().map(|key| request(&[command.as_bytes(), key])).collect();
        match self.source.ask_in(database, questions)?.into_iter().map(accepted).collect() {
            Err(error) if is_final(&error) => Ok(None),
            replies => replies.map(Some),
        }
    }
}

/// A payload in a version that is read here; `None` if its encoding is unknown or its value is malformed.
fn readable(payload: &Bytes) -> Option<Bytes> {
    let payload = match Payload::open(payload) {
        Err(Flaw::Footer) => with_known_version(payload)?.into(),
        Ok(_) | Err(Flaw::Type(_)) => payload.clone(),
    };
    let mut steps_left = usize::MAX;
    Payload::open(&payload).ok()?.read(&mut steps_left, &mut |_| Ok(())).ok()?;
    Some(payload)
}

fn integer_of(reply: Reply) -> io::Result<i64> {
    if let Reply::Integer(number) = reply { Ok(number) } else { Err(malformed()) }
}

/// The milliseconds since 1970 in a reply to TIME; `None` if it was refused.
fn time_ms(reply: &Reply) -> Option<i64> {
    let Reply::Array(words) = reply else { return None };
    let number = |at: usize| text_of(words.get(at)?)?.parse::<i64>().ok();
    number(0)?.checked_mul(1000)?.checked_add(number(1)? / 1000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_values::rdb::payload::seal;

    #[test]
    fn a_payload_of_a_newer_version_is_read_if_it_is_intact_and_its_encoding_is_known() {
        let is_read = |payload: Vec<u8>| readable(&payload.into()).is_some();
        for version in [17, 18, 81, 99] {
            assert!(is_read(seal(b"\0\x01v", version)));
            assert!(!is_read(seal(b"\x63\x01v", version)), "an unknown type");
            assert!(!is_read(seal(b"\0\x01v and more", version)), "a changed encoding");
            let mut damaged = seal(b"\0\x01v", version);
            damaged[2] = b'w';
            assert!(!is_read(damaged));
        }
    }
}
