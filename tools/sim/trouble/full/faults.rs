//! What happens to a full cluster: its disks and its memory change their sizes, and one node at a time fails.

use super::Run;
use super::books::{Place, Request};
use super::load::Mix;
use super::plan::draw_machine;
use crate::insist;
use crate::process::ProcId;
use crate::swarm::one_of;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::SectorId;

/// The cluster is whole this many milliseconds after a failure has ended, at the latest.
const WHOLE_MS: u64 = 60_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Failure {
    Kill,
    PowerLoss,
    Cut,
    Stall,
    /// Another program takes the disk's last byte. The node can then log no promise, so it counts as failed.
    NoSpace,
}

impl Run {
    /// Changes the size of one machine's disk, its memory budget, or its buffers. None of this is a failure.
    pub(super) fn change_sizes(&mut self) {
        let proc = self.stage.nodes[self.stage.rng.index(self.stage.nodes.len())];
        let (used, rng) = (self.stage.world.procs[proc.0].disk.used(), &mut self.stage.rng);
        self.stage.world.resize_machine(proc, |sizes| {
            let reserve = sizes.reserve_bytes;
            match rng.below(5) {
                // A server sets half of its reserve aside, which other programs cannot take.
                0 | 1 => {
                    sizes.disk_bytes = (used + rng.range(reserve / 2, reserve * 3 / 2)).max(5 * reserve / 2);
                }
                2 => sizes.disk_bytes += rng.below(reserve),
                3 => sizes.buffer_bytes = sizes.memory_bytes / 100 * rng.range(10, 70),
                _ => {
                    let is_small = !rng.once_in(4);
                    let memory_bytes = draw_machine(rng, self.plan.shortage, is_small).memory_bytes;
                    (sizes.memory_bytes, sizes.buffer_bytes) = (memory_bytes, 0);
                }
            }
        });
    }

    /// Lets one node fail, demands service from the others, and brings it back.
    pub(super) fn fail_one(&mut self) -> Result<(), String> {
        let any = self.stage.rng.index(self.stage.nodes.len());
        let node = self.leader().filter(|_| !self.stage.rng.once_in(3)).unwrap_or(any);
        let (proc, rng) = (self.stage.nodes[node], &mut self.stage.rng);
        let failure = match one_of(rng, &[Failure::Kill, Failure::PowerLoss, Failure::Cut, Failure::Stall]) {
            _ if rng.once_in(8) => Failure::NoSpace,
            Failure::PowerLoss if self.plan.durability != Durability::Sync => Failure::Kill,
            failure => failure,
        };
        // A burst is in flight as the node fails.
        let burst = one_of(rng, &[Mix::FILL, Mix::DRAIN]);
        let burst_ms = rng.range(5, 30);
        self.work(burst_ms, Some(burst))?;
        let disk_bytes = self.stage.world.sizes[&proc].disk_bytes;
        self.books.first_failure_ms.get_or_insert(self.stage.now_ms());
        self.failed = Some(node);
        self.begin_failure(proc, failure);
        let when = format!("after {failure:?} of {}", self.stage.world.name_of(proc));
        self.stage.world.note(|| format!("the run goes on {when}"));
        let ms = one_of(&mut self.stage.rng, &[100, 1500, 4000]);
        self.work(ms, Some(Mix::TRICKLE))?;
        self.demand_service(&when)?;
        self.stage.world.blocked.clear();
        self.stage.world.resize_machine(proc, |sizes| sizes.disk_bytes = disk_bytes);
        if !self.stage.world.procs[proc.0].is_up() {
            self.stage.start(proc)?;
        }
        let until_ms = self.stage.now_ms() + WHOLE_MS;
        while self.stage.world.procs[proc.0].disk_full || !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || format!("{when}, the cluster does not become whole"))?;
            self.work(100, Some(Mix::TRICKLE))?;
        }
        self.failed = None;
        self.work(2000, Some(Mix::TRICKLE))
    }

    fn begin_failure(&mut self, proc: ProcId, failure: Failure) {
        let world = &mut self.stage.world;
        match failure {
            Failure::Kill => world.crash(proc, false),
            Failure::PowerLoss => {
                world.crash(proc, true);
                world.procs[proc.0].reboot(&mut self.stage.rng);
            }
            Failure::Cut => {
                self.stage.nodes.iter().filter(|&&it| it != proc).for_each(|&it| world.part(proc, it));
            }
            Failure::Stall => world.pause(proc, self.stage.rng.range(500_000, 3_000_000)),
            Failure::NoSpace => {
                let used = world.procs[proc.0].disk.used();
                world.resize_machine(proc, |sizes| sizes.disk_bytes = used);
            }
        }
    }

    /// The index of the node that leads the strong keys, or the first sector of them.
    fn leader(&self) -> Option<usize> {
        let (_, node) = self.stage.world.nodes().next()?;
        let (keyspace, _) = node.table()?.keyspace(self.strong_keyspace())?;
        let proc = self.stage.world.proc_of(node.leader_of((keyspace, SectorId(0)))?)?;
        self.stage.nodes.iter().position(|&it| it == proc)
    }

    /// Demands that reads, deletes and pops are served, beside a light load.
    pub(super) fn demand_service(&mut self, when: &str) -> Result<(), String> {
        let mut requests = Vec::new();
        for &place in self.places() {
            if let Place::Queue(queue) = place {
                requests.push(Request::Pop(queue));
                continue;
            }
            let large_bytes = self.plan.large_bytes;
            let stored = self.books.stored(|it| it.place == place && it.bytes as u64 != large_bytes);
            // The oldest keys are on every owner, and the newest may be missing from those that are full.
            if let [oldest, old, .., new, newest] = stored[..] {
                let remove = if place == Place::Strong { Request::Take } else { Request::Delete };
                requests.extend([
                    Request::Get(old),
                    remove(oldest),
                    Request::Get(new),
                    Request::Delete(newest),
                ]);
            }
        }
        self.demand(&requests, Some(Mix::TRICKLE), when).map(drop)
    }
}
