//! Stores siblings in an eventual copy.
//!
//! A key is read first, and is left alone if it has the source's values. Otherwise all but one of the source's values
//! are added as siblings, and the last one replaces what was read. So a value that both sides have is never missing
//! from the copy, not even for a moment.

use super::Copier;
use crate::clusters::{Notice, Side};
use crate::ends::{End, Ends, Read, about};
use crate::limits::CALL_BYTES;
use crate::{Error, may_pass};
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{Reason, Version};
use gtstore_protocol::wire::watch::digest_of_values;
use gtstore_values::commands::{Kind, Stored};
use gtstore_values::mirror::{Base, Order};
use std::collections::{BTreeMap, VecDeque};

/// A key, and the values that it is to have.
type Wanted = (Key, Vec<Version>);

/// One put, or a delete.
struct Put {
    key: Key,
    value: Option<Version>,
    /// The context of the versions that this write replaces. Without a context, the value is added as a sibling.
    context: Option<Context>,
}

/// The puts that the target has refused, or that have failed.
#[derive(Default)]
struct Refusals {
    /// The puts that were refused because their keys have too many siblings.
    crowded: Vec<Put>,
    /// The keys that must be read and written again, each with the reason.
    failed: BTreeMap<Key, String>,
}

impl Copier {
    pub(super) fn store_siblings(&mut self, ends: &mut Ends<'_>, wanted: Vec<Wanted>) -> Result<(), Error> {
        let mut queue = VecDeque::from(wanted);
        while !queue.is_empty() {
            let round = ends.target.link.take(&mut queue, weigh).items;
            let Plan { mut added, mut replacing } = plan(ends, &round)?;
            let is_changed: Vec<bool> = round.iter().map(|(key, _)| replacing.contains_key(key)).collect();
            let mut refusals = Refusals::default();
            if ends.settings.planted.is(Mutant::SiblingsReplacedFirst) {
                refusals.crowded = std::mem::take(&mut added);
            }
            put_all(ends, added, &mut refusals)?;
            // Puts that were refused for too many siblings are retried after the old siblings have been replaced.
            let mut crowded = std::mem::take(&mut refusals.crowded);
            replacing.retain(|key, _| !refusals.failed.contains_key(key));
            put_all(ends, replacing.into_values().collect(), &mut refusals)?;
            crowded.append(&mut refusals.crowded);
            crowded.retain(|put| !refusals.failed.contains_key(&put.key));
            put_all(ends, crowded, &mut refusals)?;
            for ((key, values), is_changed) in round.into_iter().zip(is_changed) {
                if refusals.failed.contains_key(&key) {
                    queue.push_back((key, values));
                } else {
                    let digest = digest_left(ends, &key, &values, &refusals.crowded);
                    self.note_written(ends, key, digest, is_changed);
                }
            }
            refusals.failed.into_values().next().map_or(Ok(()), |why| ends.wait_to_write(&why))?;
        }
        Ok(())
    }
}

/// The puts for the keys that differ.
struct Plan {
    added: Vec<Put>,
    replacing: BTreeMap<Key, Put>,
}

fn plan(ends: &mut Ends<'_>, wanted: &[Wanted]) -> Result<Plan, Error> {
    let get = |wanted: &Wanted| Read {
        call: Call::Get { item: ends.target.item(&wanted.0) },
        bytes: weigh(wanted),
    };
    let outcomes = ends.read_all(Side::Target, wanted.iter().map(get).collect())?;
    let mut plan = Plan { added: Vec::new(), replacing: BTreeMap::new() };
    for ((key, values), outcome) in wanted.iter().zip(outcomes) {
        let (held, context) = match outcome.map_err(|error| about(Side::Target, key, &error))? {
            Answer::Found { values, context, .. } => (values, context),
            Answer::Missing { context, .. } | Answer::Stored { context, .. } => (Vec::new(), context),
            Answer::Told(_) => return Err(crate::mismatch()),
        };
        if contents(values) != contents(&held) {
            let mut values = values.clone();
            plan.replacing
                .insert(key.clone(), Put { key: key.clone(), value: values.pop(), context: Some(context) });
            plan.added.extend(values.into_iter().map(|it| Put {
                key: key.clone(),
                value: Some(it),
                context: None,
            }));
        }
    }
    if !ends.target.keyspace.is_current && !plan.replacing.is_empty() {
        ends.confirm_turn()?;
    }
    Ok(plan)
}

/// Sends each put only once, because a retry could add its sibling twice. The key of a failed put is noted in
/// `refusals`, so that the caller reads it again.
fn put_all(ends: &mut Ends<'_>, puts: Vec<Put>, refusals: &mut Refusals) -> Result<(), Error> {
    let mut queue = VecDeque::from(puts);
    while !queue.is_empty() {
        let round = ends.target.link.take(&mut queue, Put::bytes);
        let calls = |target: &End, until| round.items.iter().map(|put| put.call(target, until)).collect();
        let outcomes = ends.write_round(round.bytes, calls)?;
        for (put, outcome) in round.items.into_iter().zip(outcomes) {
            match outcome {
                Ok(_) => {}
                Err(error) if matches!(error.reason, Some(Reason::TooManySiblings { .. })) => {
                    refusals.crowded.push(put);
                }
                Err(error) if may_pass(&error) => drop(refusals.failed.insert(put.key, error.text)),
                Err(error) => return Err(about(Side::Target, &put.key, &error)),
            }
        }
    }
    Ok(())
}

/// Returns the digest that a key has in the copy: that of `values` without the `refused` ones. Siblings can be refused
/// because merging replicas at the source may produce more of them than a client is allowed to write.
fn digest_left(ends: &mut Ends<'_>, key: &Key, values: &[Version], refused: &[Put]) -> u64 {
    let refused: Vec<&Version> =
        refused.iter().filter(|put| put.key == key).filter_map(|put| put.value.as_ref()).collect();
    if !refused.is_empty() {
        let text = format!("the copy of {} lacks a sibling, since the key has too many", quoted(key));
        ends.clusters.tell(Notice::Warning(text));
    }
    let left = values.iter().filter(|value| !refused.contains(value));
    digest_of_values(left.map(|it| (&it.value[..], it.expiry)))
}

impl Put {
    fn bytes(&self) -> usize {
        CALL_BYTES + self.key.len() + self.value.as_ref().map_or(0, |it| it.value.len())
    }

    fn call(&self, target: &End, until: WallMs) -> Call {
        let (item, context) = (target.item(&self.key), self.context.clone());
        let mut call = match &self.value {
            value if target.keyspace.is_current => {
                let string = |it: &Version| Stored {
                    kind: Kind::String,
                    bytes: it.value.clone(),
                    expiry_ms: it.expiry.map(|at| at.0),
                };
                let order = Order::Store {
                    base: Base::Nothing,
                    stored: value.as_ref().map(string),
                    pages: Vec::new(),
                };
                target.fenced(&target.writing(self.key.clone(), &order), until)
            }
            Some(Version { value, expiry, .. }) => {
                let item = Item { ttl_ms: expiry.map(WallMs::as_ttl_ms), ..item };
                Call::Put { item, value: value.clone(), context: None }
            }
            None => Call::Delete { item, context: None },
        };
        if let Call::Put { context: own, .. } | Call::Delete { context: own, .. } = &mut call {
            *own = context;
        }
        call
    }
}

fn weigh((key, values): &Wanted) -> usize {
    CALL_BYTES + key.len() + values.iter().map(|it| it.value.len()).sum::<usize>()
}

/// Returns the values and their expiry times, sorted so that those of both clusters can be compared.
fn contents(values: &[Version]) -> Vec<(&[u8], Option<WallMs>)> {
    let mut contents: Vec<_> = values.iter().map(|version| (&version.value[..], version.expiry)).collect();
    contents.sort_unstable();
    contents
}
