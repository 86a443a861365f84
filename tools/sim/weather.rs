//! Fault injection: which faults a seed draws, and when they strike.

use super::operator::{self, Begun};
use super::process::ProcId;
use super::world::{Harm, MANAGER, Outside, Rot, World};
use gtstore_engine::testing::Rng;
use gtstore_node::io::Input;
use std::collections::{BTreeMap, BTreeSet};

/// A kind of fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fault {
    /// A process is killed. Its written data survives.
    Kill,
    /// A machine loses power: what was not synced is lost or torn.
    PowerLoss,
    /// A machine loses power during a disk write.
    TornWrite,
    /// A process is stopped for a while, as by SIGSTOP.
    Pause,
    /// A process stalls repeatedly for fractions of a second, or once for several seconds.
    Stall,
    /// The network splits into two parts.
    Partition,
    /// Two servers cannot reach each other, but all others reach both.
    Rift,
    /// One node can send but not receive, or the reverse.
    OneWay,
    /// A wall clock jumps.
    ClockJump,
    /// A further node joins.
    Join,
    /// The syncs of a disk take long for a while.
    SlowDisk,
    /// A disk is full for a while.
    FullDisk,
    /// A bit flips in an old value, or in its record and index file followed by a restart. Affects only one node per
    /// run.
    BitRot,
    /// An operator changes the membership.
    Change,
    /// A node's directory is restored from a snapshot. Affects only one node per run.
    PutBack,
    /// A machine is cloned, and the clone's node is started.
    Clone,
    /// A node's sync fails and its data is dropped.
    FailedSync,
    /// A node is stopped gracefully.
    Stop,
    /// A node is down for so long that the others remove the tombstones of strong keys without it. Affects one node at
    /// a time.
    Absence,
    /// A node is down, stopped or cut off from the other servers for so long that they may remove tombstones without
    /// it. Clients still reach it. Affects one node at a time.
    Exclusion,
}

impl Fault {
    /// All kinds of fault.
    pub const ALL: [Fault; 20] = [
        Fault::Kill,
        Fault::PowerLoss,
        Fault::TornWrite,
        Fault::Pause,
        Fault::Stall,
        Fault::Partition,
        Fault::Rift,
        Fault::OneWay,
        Fault::ClockJump,
        Fault::Join,
        Fault::SlowDisk,
        Fault::FullDisk,
        Fault::BitRot,
        Fault::Change,
        Fault::PutBack,
        Fault::Clone,
        Fault::FailedSync,
        Fault::Stop,
        Fault::Absence,
        Fault::Exclusion,
    ];
}

/// Faults to skip, to find out which ones a failure needs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LeftOut {
    /// Kinds that never happen.
    pub kinds: BTreeSet<Fault>,
    /// If set, only the faults at these indices of the drawn sequence happen. Torn writes have no index and can only be
    /// skipped by kind.
    pub but: Option<BTreeSet<u64>>,
}

impl LeftOut {
    fn spares(&self, fault: Fault, place: Option<u64>) -> bool {
        let is_other = |but: &BTreeSet<u64>| place.is_some_and(|place| !but.contains(&place));
        self.kinds.contains(&fault) || self.but.as_ref().is_some_and(is_other)
    }
}

/// Which faults a run has, and how often.
#[derive(Debug, Default)]
pub(super) struct Weather {
    kinds: Vec<Fault>,
    every_us: (u64, u64),
    rng: Rng,
    left_out: LeftOut,
    /// The one node whose disk may be corrupted or die. Losing one copy is tolerated, losing two is not.
    /// `MANAGER` stands for no node at all, and `None` for any.
    pub(super) rotten: Option<ProcId>,
    /// Nodes that have not been started yet.
    pub(super) spares: Vec<ProcId>,
    /// Injected faults, counted by kind.
    pub(super) happened: BTreeMap<Fault, u64>,
    /// Injected faults in order, each with its index in the drawn sequence.
    pub(super) sequence: Vec<(u64, Fault)>,
    /// When the next fault is due.
    pub(super) due_us: u64,
    /// Faults drawn so far, whether or not they happened.
    drawn: u64,
    /// No node is taken away for a long time, as by `Fault::Absence`, before this time.
    absence_from_us: u64,
}

impl Weather {
    /// At least three kinds of fault, drawn from the seed.
    pub(super) fn draw(rng: &mut Rng, left_out: LeftOut) -> Self {
        // These kinds are drawn separately, so that they do not change the other draws.
        let is_drawn = |fault: &Fault| {
            !matches!(
                fault,
                Fault::TornWrite
                    | Fault::Change
                    | Fault::PutBack
                    | Fault::Clone
                    | Fault::FailedSync
                    | Fault::Stop
                    | Fault::Absence
                    | Fault::Exclusion
            )
        };
        let all = || Fault::ALL.into_iter().filter(is_drawn);
        let mut kinds: Vec<Fault> = all().filter(|_| rng.once_in(2)).collect();
        for fault in all() {
            if kinds.len() < 3 && !kinds.contains(&fault) {
                kinds.push(fault);
            }
        }
        let low = rng.range(100_000, 800_000);
        Self {
            kinds,
            every_us: (low, low + rng.range(100_000, 1_500_000)),
            rng: Rng::new(rng.any()),
            left_out,
            ..Self::default()
        }
    }

    /// Enables another kind of fault.
    pub(super) fn add(&mut self, fault: Fault) {
        self.kinds.push(fault);
    }

    /// Schedules the next fault, and returns the time until then.
    pub(super) fn schedule(&mut self, world: &mut World) -> u64 {
        let pause_us = self.rng.range(self.every_us.0, self.every_us.1);
        self.due_us = world.now_us + pause_us;
        world.order(pause_us, Outside::Fault);
        pause_us
    }

    /// Injects one fault and schedules the next.
    pub(super) fn strike(&mut self, world: &mut World) {
        // If the one node that may lose data has been displaced by its clone, the clone carries on its identity and its
        // losses. Harming the original would now hit a second member, so no node may be harmed.
        if self.rotten.is_some_and(|node| world.displaced.contains(&node)) {
            self.rotten = Some(MANAGER);
        }
        let place = self.drawn;
        self.drawn += 1;
        // Each fault has its own random stream, so skipping one does not change the others.
        let mut rng = Rng::new(self.rng.any());
        if let Some(&fault) = rng.pick(&self.kinds)
            && !self.left_out.spares(fault, Some(place))
        {
            world.note(|| format!("weather {place}: {fault:?}"));
            if self.happen(world, &mut rng, fault) {
                *self.happened.entry(fault).or_default() += 1;
                self.sequence.push((place, fault));
            }
        }
        self.schedule(world);
    }

    /// Cuts the power during a disk write.
    pub(super) fn interrupt(&mut self, world: &mut World, victim: ProcId) {
        if world.procs[victim.0].is_up() && !self.left_out.spares(Fault::TornWrite, None) {
            let mut rng = Rng::new(world.rng.any());
            lose_power(world, &mut rng, victim);
            *self.happened.entry(Fault::TornWrite).or_default() += 1;
        }
    }

    fn happen(&mut self, world: &mut World, rng: &mut Rng, fault: Fault) -> bool {
        let up: Vec<ProcId> = servers(world).filter(|&id| world.procs[id.0].is_up()).collect();
        let away_us = rng.range(100_000, 4_000_000);
        let Some(&victim) = rng.pick(&up) else { return false };
        match fault {
            Fault::Kill => world.kill_for(victim, away_us),
            Fault::PowerLoss | Fault::TornWrite => lose_power(world, rng, victim),
            Fault::Pause => world.pause(victim, away_us / 2),
            Fault::Stall => stall(world, rng, victim),
            Fault::Partition => {
                let (one, other): (Vec<ProcId>, Vec<ProcId>) = world.all().partition(|_| rng.once_in(2));
                for &a in &one {
                    for &b in &other {
                        world.part(a, b);
                    }
                }
                world.order(away_us, Outside::Reunite);
            }
            Fault::Rift => {
                let Some(&other) = rng.pick(&up).filter(|&&other| other != victim) else { return false };
                world.part(victim, other);
                world.order(away_us, Outside::Reunite);
            }
            Fault::OneWay => {
                let deaf = rng.once_in(2);
                for other in world.all().filter(|&other| other != victim) {
                    world.blocked.insert(if deaf { (other, victim) } else { (victim, other) });
                }
                world.order(away_us, Outside::Reunite);
            }
            Fault::ClockJump => {
                let jump = rng.below(1000) as i64 - 500;
                let skew_ms = &mut world.procs[victim.0].wall_skew_ms;
                *skew_ms += jump;
                world.skew_ms_max = world.skew_ms_max.max(skew_ms.unsigned_abs());
            }
            Fault::Join => {
                let Some(spare) = self.spares.pop() else { return false };
                world.order(0, Outside::Restart(spare));
            }
            Fault::SlowDisk => world.procs[victim.0].disk_slow_until = world.now_us + away_us,
            Fault::FullDisk => {
                let disk = &mut world.procs[victim.0].disk;
                disk.set_capacity(Some(disk.used() + rng.below(ROOM_BYTES)));
                world.order(away_us, Outside::DiskRoom(victim));
            }
            Fault::Change => match operator::begin(world, rng, self.rotten.is_none()) {
                None => return false,
                Some(Begun::Change) => {}
                Some(Begun::Loss(node)) => self.rotten = Some(node),
            },
            Fault::PutBack => {
                let nodes: Vec<ProcId> = up.into_iter().filter(|&id| id != MANAGER).collect();
                let Some(node) = self.rotten.or(rng.pick(&nodes).copied()) else { return false };
                if node == MANAGER || !world.procs[node.0].is_up() || world.put_back(rng, node).is_none() {
                    return false;
                }
                self.rotten = Some(node);
            }
            Fault::Clone => {
                let original = self.rotten.unwrap_or(victim);
                if original == MANAGER || !world.procs[original.0].is_up() {
                    return false;
                }
                let Some(spare) = self.spares.pop() else { return false };
                world.clone_machine(original, spare);
                self.rotten = Some(original);
            }
            Fault::FailedSync | Fault::Stop if victim == MANAGER => return false,
            Fault::FailedSync => world.procs[victim.0].sync_fails = true,
            Fault::Stop => world.tell_node(victim, Input::Stop),
            Fault::Absence | Fault::Exclusion if victim == MANAGER || world.now_us < self.absence_from_us => {
                return false;
            }
            Fault::Exclusion => {
                let away_us = rng.range(ABSENCE_US.0, ABSENCE_US.1);
                self.absence_from_us = world.now_us + away_us;
                send_away(world, rng, victim, away_us);
            }
            Fault::Absence => {
                let away_us = rng.range(ABSENCE_US.0, ABSENCE_US.1);
                self.absence_from_us = world.now_us + 2 * away_us;
                world.kill_for(victim, away_us);
            }
            Fault::BitRot => {
                let candidates = self.rotten.map_or(up, |rotten| vec![rotten]);
                let mut found = candidates.into_iter().filter_map(|node| Some((node, world.rot(rng, node)?)));
                let Some((rotten, rot)) = found.next() else { return false };
                self.rotten = Some(rotten);
                world.seen.note_rot(rotten);
                world.seen.harms.push((rotten, Harm::Rot));
                if rot == Rot::Log {
                    world.kill_for(rotten, away_us);
                }
            }
        }
        true
    }
}

/// The least and the most time for which a node stays away, in microseconds.
const ABSENCE_US: (u64, u64) = (6_000_000, 16_000_000);
/// Maximum free bytes left by a full-disk fault.
const ROOM_BYTES: u64 = 2000;

/// Kills a node, stops it, or cuts it off from the other servers, for a while.
pub(super) fn send_away(world: &mut World, rng: &mut Rng, victim: ProcId, away_us: u64) {
    match rng.below(3) {
        0 => world.kill_for(victim, away_us),
        1 => world.pause(victim, away_us),
        _ => {
            let others: Vec<ProcId> = servers(world).filter(|&id| id != victim).collect();
            others.into_iter().for_each(|other| world.part(victim, other));
            world.order(away_us, Outside::Reunite);
        }
    }
}

/// Stalls a process a few times briefly, or once for long enough that its peers continue without it.
fn stall(world: &mut World, rng: &mut Rng, victim: ProcId) {
    if rng.once_in(4) {
        return world.order(0, Outside::Stall(victim, rng.range(1_000_000, 6_000_000)));
    }
    let mut after_us = 0;
    for _ in 0..rng.range(2, 8) {
        let still_us = rng.range(100_000, 800_000);
        world.order(after_us, Outside::Stall(victim, still_us));
        after_us += still_us + rng.range(10_000, 600_000);
    }
}

/// A machine loses power, and comes back a while later.
fn lose_power(world: &mut World, rng: &mut Rng, victim: ProcId) {
    let was_running = world.node(victim).is_some();
    world.crash(victim, true);
    let process = &mut world.procs[victim.0];
    process.has_dropped |= was_running;
    process.reboot(rng);
    world.order(rng.range(100_000, 4_000_000), Outside::Restart(victim));
}

/// The manager and the nodes, up or down.
fn servers(world: &World) -> impl Iterator<Item = ProcId> {
    world.all().filter(|&id| id == MANAGER || world.procs[id.0].is_node())
}
