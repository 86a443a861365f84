//! Tests that tombstones are removed while a member is away, after the fault phase of some seeds. One member goes away
//! with values and hints. The values are deleted or expire, and keys with a short TTL are written. The others must take
//! every write, and end up holding neither those keys nor hints. Then the member returns, and no value may come back.

use super::served::{NOTICE_US, Probe};
use super::{HEAL_US, Run};
use crate::process::ProcId;
use crate::weather::send_away;
use crate::workload::put;
use gtstore_engine::testing::Rng;
use gtstore_engine::{Kind, Outline};
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::types::Key;

/// One in this many seeds runs this phase.
const ONE_IN: u64 = 4;
/// Keys that are deleted while the member is away, and short-lived keys written meanwhile.
const OLD_KEYS: usize = 12;
const BRIEF_KEYS: usize = 40;
const BRIEF_TTL_MS: u64 = 200;
/// How long the member is away, in microseconds. The other nodes must have removed the deleted and expired keys by
/// then.
const AWAY_US: u64 = 50_000_000;
/// Attempts at one call. A client may still try the absent node first.
const TRIES: usize = 4;

impl Run {
    pub(super) fn reap_while_away(&mut self) {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(self.settings.seed.rotate_left(3));
        let members = self.world.table().into_iter().flat_map(|table| table.present());
        let members: Vec<ProcId> = members.filter_map(|(node, _)| self.world.proc_of(node)).collect();
        let (Some(&away), Some(&other)) = (rng.pick(&members), rng.pick(&members)) else { return };
        if !rng.once_in(ONE_IN)
            || self.world.table().is_none_or(|table| table.usual_n() < 3)
            || !self.broken.is_empty()
        {
            return;
        }
        // Let all sector moves end first. A move would wait for the absent member, and delay the removal of its
        // sectors' tombstones.
        self.until(HEAL_US, "a move did not end", |run| {
            run.world.table().is_none_or(|table| !table.is_moving())
        });
        self.world.note(|| format!("{away:?} will be away, with hints for {other:?}"));
        self.world.crash(other, false);
        self.pass(NOTICE_US);
        self.check_served(Probe::Get, "a member is down");
        (0..OLD_KEYS).for_each(|at| self.must_write(&put(Item::new("", format!("old{at}")), "v")));
        self.pass(NOTICE_US);
        send_away(&mut self.world, &mut rng, away, AWAY_US);
        let back_us = self.world.now_us + AWAY_US;
        if other != away {
            self.start(other);
        }
        self.pass(NOTICE_US);
        self.check_served(Probe::Get, "a member is away, and another has returned");
        for at in 0..OLD_KEYS {
            // The tombstones of the deletes stay for the member, but the expired values are reaped without it.
            let item = Item::new("", format!("old{at}"));
            self.must_write(&match at % 2 {
                0 => Call::Delete { item, context: None },
                _ => put(Item { ttl_ms: Some(BRIEF_TTL_MS), ..item }, "v"),
            });
        }
        for at in 0..BRIEF_KEYS {
            self.must_write(&put(
                Item { ttl_ms: Some(BRIEF_TTL_MS), ..Item::new("", format!("brief{at}")) },
                "v",
            ));
            self.pass(rng.below(300_000));
        }
        self.await_held(back_us, "keys or hints pile up while a member is away", |run| {
            let others = || run.world.nodes().filter(|&(proc, _)| proc != away);
            others().all(|(proc, node)| node.hints_kept() == 0 && run.has_reaped(proc, "brief"))
        });

        self.pass(back_us.saturating_sub(self.world.now_us));
        self.world.blocked.clear();
        // Start the member again, since it is still down if it was also the node that was crashed to cause hints.
        self.start(away);
        for at in 0..OLD_KEYS {
            let get = Call::Get { item: Item { strict: true, ..Item::new("", format!("old{at}")) } };
            if let Some(Ok(Answer::Found { .. })) = self.ask(self.drivers[0].proc, get, HEAL_US) {
                self.broken.push(format!("old{at} is read again when a member returns"));
            }
        }
        self.await_held(back_us + HEAL_US, "deleted keys stay after a member has returned", |run| {
            members.iter().all(|&proc| run.held_at(proc, "old").is_empty())
        });
        let has_value =
            |held: &Outline| held.siblings().iter().any(|one| matches!(one.content.kind, Kind::Value(_)));
        for (key, _) in self.held_at(other, "old").into_iter().filter(|(_, held)| has_value(held)) {
            self.broken.push(format!("{key:?} is back after a member has returned"));
        }
        self.converge();
        self.converge_strong(false);
    }

    /// Makes a write that must succeed.
    fn must_write(&mut self, call: &Call) {
        let client = self.drivers[0].proc;
        if !(0..TRIES).any(|_| matches!(self.ask(client, call.clone(), HEAL_US), Some(Ok(_)))) {
            self.broken.push(format!("{call:?} is refused while one member is away"));
        }
    }

    fn await_held(&mut self, until_us: u64, what: &str, holds: impl Fn(&Self) -> bool) {
        let left = self
            .await_mended(until_us, 500_000, |run| Vec::from_iter((!holds(run)).then(|| what.to_owned())));
        self.broken.extend(left);
    }

    /// Whether a node has no key with this prefix, except in moving sectors, where tombstones are not removed. The
    /// operator may still begin a move that it planned during the faults.
    fn has_reaped(&self, proc: ProcId, prefix: &str) -> bool {
        let is_moving = |key: &Key| {
            self.world.table().is_some_and(|table| table.sector(table.sector_of(key)).is_moving())
        };
        self.held_at(proc, prefix).iter().all(|(key, _)| is_moving(key))
    }

    /// The keys with this prefix that a node stores, hints included.
    fn held_at(&self, proc: ProcId, prefix: &str) -> Vec<(Key, Outline)> {
        let engines = self.world.node(proc).into_iter().map(|node| node.engine());
        let held =
            engines.flat_map(|engine| engine.places(Default::default()).flat_map(|at| engine.walk(at, None)));
        // A hint is stored under a node's 4-byte id followed by the key, so the prefix is also looked for at offset 4.
        let is_meant = |key: &Key| {
            [0, 4].iter().any(|&at| key.get(at..).is_some_and(|key| key.starts_with(prefix.as_bytes())))
        };
        held.filter(|(key, _)| is_meant(key)).collect()
    }
}
