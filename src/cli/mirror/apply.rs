//! Makes keys at the target what the source's events say. Every step may be repeated.

use crate::ask::keyspace_name;
use crate::exit::warn;
use crate::files::collection::copy::{about, copy};
use gtstore_client::store::{applied, entry, executed, written};
use gtstore_client::{
    Action, Answer, Call, Command, Condition, Context, Entry, Error, ErrorKind, Item, Key, Lock, Reason,
    Store, Target, Version, WallMs, WatchEvent,
};
use gtstore_protocol::text::quoted;
use std::collections::BTreeMap;

/// Keys that are read at once, whose values may each have a megabyte.
const READS_AT_ONCE: usize = 256;
/// Writes in flight. A far target takes a round trip for each such number.
const WRITES_AT_ONCE: usize = 2048;

/// The two ends of a mirror.
pub(super) struct Ends<'a> {
    pub(super) source: &'a mut Store,
    pub(super) target: Store,
    pub(super) is_strong: bool,
}

/// A key, and the values that it is to have.
type Wanted<'a> = (&'a Key, &'a [Version]);

impl Ends<'_> {
    /// The id of the keyspace that has the copy's name now.
    pub(super) fn copy_id(&mut self) -> Result<Option<u64>, Error> {
        let table = self.target.table(Target::Any)?;
        Ok(table.keyspace(keyspace_name(self.target.options())).map(|(id, _)| id.0.into()))
    }

    /// Applies the last event of each key. Returns the number of keys.
    pub(super) fn apply(&mut self, events: &[WatchEvent], lock: &Lock) -> Result<usize, Error> {
        let latest: BTreeMap<_, _> = events.iter().filter_map(|event| Some((event.key()?, event))).collect();
        let (mut wanted, mut collections) = (Vec::new(), Vec::new());
        for (&key, event) in &latest {
            match event {
                WatchEvent::Put { entry, .. } => wanted.push((key, &entry.values[..])),
                WatchEvent::Deleted { .. } => wanted.push((key, &[])),
                _ => collections.push(key.clone()),
            }
        }
        self.write(&wanted)?;
        copy(self.source, &mut self.target, &collections, &|| check(lock)).map(|()| latest.len())
    }

    /// Those of these keys that the source lacks, each without values.
    pub(super) fn strays<'k>(&mut self, keys: &'k [Key]) -> Result<Vec<Wanted<'k>>, Error> {
        let mut strays = Vec::new();
        let get = |store: &Store, key| Call::Get { item: store.item(key, 0) };
        let found = self
            .source
            .many_within(READS_AT_ONCE, keys, get, |answer| Ok(matches!(answer, Answer::Found { .. })));
        for (key, found) in keys.iter().zip(found) {
            match found {
                Ok(false) => strays.push((key, &[][..])),
                Err(error) if error.reason != Some(Reason::WRONG_KIND) => return Err(error),
                Ok(true) | Err(_) => {}
            }
        }
        Ok(strays)
    }

    pub(super) fn write(&mut self, wanted: &[Wanted<'_>]) -> Result<(), Error> {
        if !self.is_strong {
            return wanted.chunks(WRITES_AT_ONCE).try_for_each(|wanted| self.write_eventual(wanted));
        }
        let call = |store: &Store, &(key, values): &Wanted<'_>| match values.last() {
            Some(version) => Command::new(Condition::Always, Action::Put(version.value.clone()))
                .call(item_for(store, key, version)),
            None => Command::new(Condition::Always, Action::Delete).call(store.item(key, 0)),
        };
        let outcomes =
            self.target.many_within(WRITES_AT_ONCE, wanted, call, |answer| applied(executed(answer)?.0));
        wanted
            .iter()
            .zip(outcomes)
            .try_for_each(|((key, _), outcome)| outcome.map(drop).map_err(|it| about(key, it)))
    }

    /// The first value replaces what the target has, whatever the clocks say. The others become its siblings.
    fn write_eventual(&mut self, wanted: &[Wanted<'_>]) -> Result<(), Error> {
        let get = |store: &Store, &(key, _): &Wanted<'_>| Call::Get { item: store.item(key, 0) };
        let held = self.target.many_within(WRITES_AT_ONCE, wanted, get, entry);
        let (mut firsts, mut others) = (Vec::new(), Vec::new());
        for (&(key, values), held) in wanted.iter().zip(held) {
            let Entry { values: held, context, .. } = held.map_err(|error| about(key, error))?;
            let put = |version: &Version, context: Option<Context>| Call::Put {
                item: item_for(&self.target, key, version),
                value: version.value.clone(),
                context,
            };
            match values.split_first() {
                _ if contents(values) == contents(&held) => {}
                Some((first, rest)) => {
                    firsts.push((key, put(first, Some(context))));
                    others.extend(rest.iter().map(|version| (key, put(version, None))));
                }
                None => firsts
                    .push((key, Call::Delete { item: self.target.item(key, 0), context: Some(context) })),
            }
        }
        for calls in [firsts, others] {
            let outcomes =
                self.target.many_within(WRITES_AT_ONCE, &calls, |_, (_, call)| call.clone(), written);
            for (error, (key, _)) in
                outcomes.into_iter().zip(calls).filter_map(|(it, call)| Some((it.err()?, call)))
            {
                // Merged copies may have more siblings than a client can write.
                let Some(Reason::TooManySiblings { .. }) = error.reason else {
                    return Err(about(key, error));
                };
                warn(format_args!("the copy of {} lacks a sibling, since the key has too many", quoted(key)));
            }
        }
        Ok(())
    }
}

/// Fails once the lock is lost.
pub(super) fn check(lock: &Lock) -> Result<(), Error> {
    lock.is_held().then_some(()).ok_or_else(|| Error::new(ErrorKind::Failed, "the mirror's lock has run out"))
}

/// The item that writes a value with its expiry.
fn item_for(store: &Store, key: &Key, version: &Version) -> Item {
    Item { ttl_ms: version.expiry.and_then(WallMs::as_ttl), ..store.item(key, 0) }
}

/// Values and expiries, in an order that is the same in both clusters.
fn contents(values: &[Version]) -> Vec<(&[u8], Option<WallMs>)> {
    let mut contents: Vec<_> = values.iter().map(|version| (&version.value[..], version.expiry)).collect();
    contents.sort_unstable();
    contents
}
