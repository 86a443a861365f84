//! Checks that a pipeline's reads take effect in their order, also where they go to several leaders at once.
//!
//! One client sets a row of new keys in one pipeline, while another *glances* at them: it reads them all in a pipeline,
//! the last one first. A glance that has found a key must also find every earlier key whose SET has succeeded.

use super::Run;
use super::workload::Op;
use crate::climate::Climate;
use std::collections::BTreeMap;

/// The keys of one race, and the glances at them.
const LINKS: u64 = 8;
const GLANCES: usize = 6;
/// How many races follow the healing.
const CALM_RACES: usize = 12;

/// For each glance, the keys that it has read, in order, and whether it has found them.
#[derive(Debug, Default)]
pub(super) struct Glances(BTreeMap<u64, Vec<(u64, bool)>>);

impl Glances {
    pub(super) fn note(&mut self, glance: u64, link: u64, is_found: bool) {
        self.0.entry(glance).or_default().push((link, is_found));
    }

    /// The glances whose reads fit no order. `is_set` says whether a key's SET has succeeded.
    pub(super) fn faults(&self, is_set: impl Fn(u64) -> bool) -> impl Iterator<Item = String> {
        self.0.values().filter_map(move |reads| {
            let mut later = reads.iter().skip_while(|(_, is_found)| !is_found);
            let (found, _) = later.next()?;
            let (missed, _) = later.find(|&&(link, is_found)| !is_found && is_set(link))?;
            Some(format!("a pipeline has found link {found}, and then not the earlier link {missed}"))
        })
    }
}

impl Run {
    /// Gives a client the writes of a race and the next client its glances, if both are idle.
    pub(super) fn race(&mut self, writer: usize) {
        let reader = (writer + 1) % self.clients.len();
        if [writer, reader]
            .iter()
            .any(|&at| self.clients[at].sent.is_some() || !self.clients[at].planned.is_empty())
        {
            return;
        }
        let links = self.workload.untagged_links(LINKS);
        self.clients[writer].planned.push_back(links.iter().copied().map(Op::Link).collect());
        for _ in 0..GLANCES {
            let glance = self.workload.fresh();
            self.clients[reader]
                .planned
                .push_back(links.iter().rev().map(|&link| Op::Glance { glance, link }).collect());
        }
        (self.clients[writer].next_us, self.clients[reader].next_us) = (0, 0);
    }

    /// Runs races without faults, but with some messages so slow that a whole write overtakes them.
    pub(super) fn race_with_slow_messages(&mut self) {
        let before = self.world.climate;
        self.world.climate =
            Climate { latency_us: (500, 2000), slow_per_mille: 100, ordered: false, ..before };
        for _ in 0..CALM_RACES {
            self.race(0);
            while self.is_busy() {
                self.step(false);
            }
        }
        self.world.climate = before;
    }
}
