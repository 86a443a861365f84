//! The episodes of faults and changes that the managers go through. Each begins in a cluster without faults.
//!
//! Any number of managers may crash or be cut off. Only a minority loses its disks, and an old copy of a member's
//! directory returns only while the other members answer. Anything worse is outside the store's guarantees.

use super::{NODES, Run, SETTLE_MS, machines};
use crate::process::{LinkKey, ProcId};
use gtstore_engine::testing::Rng;
use gtstore_protocol::wire::client::ClusterCommand;

/// How soon after the acting manager fails all nodes must have a table from its successor.
const TAKEOVER_MS: u64 = 5000;

fn pick<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
    all[rng.index(all.len())]
}

impl Run {
    pub(super) fn episode(&mut self) -> Result<(), String> {
        let (group, kind) = (self.group(), self.rng.below(9));
        self.world.note(|| format!("episode {kind} with {group:?}"));
        match kind {
            0 | 1 => self.storm(),
            _ if group.len() == 1 => self.regroup(),
            2 => self.take_over(),
            3 => self.wipe(&group),
            4 | 5 => self.restore(&group),
            6 => self.secede(&group),
            _ => self.regroup(),
        }
    }

    /// Crashes, pauses, partitions and full disks, often during a change of the group, a join or a change of N.
    fn storm(&mut self) -> Result<(), String> {
        let (wanted, copies) = (self.rng.once_in(2).then(|| self.draw_group()), self.rng.range(1, 3) as u8);
        if self.world.nodes().count() == NODES && self.rng.once_in(3) {
            let node = self.world.add_node();
            self.start(node)?;
        }
        let servers: Vec<ProcId> = machines().chain(self.world.nodes().map(|(proc, _)| proc)).collect();
        for _ in 0..30 {
            let proc = if self.rng.once_in(2) { self.world.manager() } else { pick(&mut self.rng, &servers) };
            let process = &mut self.world.procs[proc.0];
            match self.rng.below(16) {
                0 | 1 => self.crash(proc),
                2 if process.is_up() => self.world.pause(proc, self.rng.below(3_000_000)),
                3 if process.is_manager() => process.disk.set_capacity(Some(0)),
                4 => self.cut_off(proc),
                5 => drop(self.world.blocked.insert((proc, pick(&mut self.rng, &servers)))),
                6 | 7 => self.world.blocked.clear(),
                8..=10 => servers.iter().try_for_each(|&proc| self.start(proc))?,
                11 => self.world.resize(copies),
                _ => wanted.iter().for_each(|wanted| self.ask_for(wanted)),
            }
            self.ask_something();
            // Short gaps make the next fault strike during a Paxos round.
            let gap_ms = if self.rng.once_in(2) { self.rng.below(40) } else { self.rng.below(600) };
            self.pass(gap_ms)?;
        }
        Ok(())
    }

    /// Changes the group, and destroys the former managers as soon as the command allows it.
    fn regroup(&mut self) -> Result<(), String> {
        let wanted = self.draw_group();
        wanted.iter().try_for_each(|&proc| self.start(proc))?;
        self.work.is_regrouped = false;
        self.until("a change of the managers is stuck", SETTLE_MS, |run| {
            run.ask_something();
            run.ask_for(&wanted);
            run.take_replies();
            run.work.is_regrouped
        })?;
        machines().filter(|proc| !wanted.contains(proc)).for_each(|proc| self.destroy(proc));
        Ok(())
    }

    /// Kills or pauses the acting manager, and checks that another takes over in time.
    fn take_over(&mut self) -> Result<(), String> {
        let (acting, epoch) = (self.world.manager(), self.world.table().map(|table| table.epoch));
        match self.rng.once_in(2) {
            true => self.crash(acting),
            false => self.world.pause(acting, (TAKEOVER_MS + 100) * 1000),
        }
        self.until("no takeover in time", TAKEOVER_MS, |run| {
            run.change_table();
            run.world.manager() != acting
                && run.world.nodes().all(|(_, node)| node.table().map(|it| it.epoch) > epoch)
        })?;
        self.world.tell_operator(ClusterCommand::Revert);
        Ok(())
    }

    /// A minority of the managers falls behind. Another minority then loses its disks, and at first can reach only the
    /// managers that fell behind.
    fn wipe(&mut self, group: &[ProcId]) -> Result<(), String> {
        let mut order = group.to_vec();
        order.rotate_left(self.rng.index(group.len()));
        let (behind, rest) = order.split_at(group.len() / 2);
        behind.iter().for_each(|&proc| self.crash(proc));
        self.busy_for(2000)?;
        self.crash(rest[0]);
        rest[1..].iter().for_each(|&proc| self.destroy(proc));
        behind.iter().chain(&rest[1..]).try_for_each(|&proc| self.start(proc))?;
        self.busy_for(6000)
    }

    /// A manager returns with an old copy of its directory. If it was the only manager when the copy was made, only a
    /// node can tell it that the copy is out of date.
    fn restore(&mut self, group: &[ProcId]) -> Result<(), String> {
        let of_members = self.images.iter().filter(|image| group.contains(&image.of));
        let (lone, others): (Vec<_>, Vec<_>) = of_members.partition(|image| image.was_alone);
        let choice = if lone.is_empty() || self.rng.once_in(2) { others } else { lone };
        let image = pick(&mut self.rng, &choice).clone();
        let proc = image.of;
        self.busy_for(500)?;
        self.crash(proc);
        self.world.procs[proc.0].replace_disk(image.disk);
        self.world.procs[proc.0].list.durable = image.list;
        self.work.shun(&mut self.world, Some(proc));
        self.start(proc)?;
        if image.was_alone {
            self.cut_off(proc);
            let nodes: Vec<ProcId> = self.world.nodes().map(|(node, _)| node).collect();
            let (node, addr) = (pick(&mut self.rng, &nodes), self.world.name_of(proc).to_owned());
            self.pass(300)?;
            self.crash(node);
            self.start(node)?;
            self.world.want_link(node, LinkKey::Manager, &addr);
        }
        self.busy_for(if image.was_alone { 8000 } else { 1000 })?;
        self.settle().map(|()| self.work.shun(&mut self.world, None))
    }

    /// The acting manager is cut off from the rest of its group, perhaps just as it is asked to form a group without
    /// them.
    fn secede(&mut self, group: &[ProcId]) -> Result<(), String> {
        let acting = self.world.manager();
        let wanted: Vec<ProcId> =
            machines().filter(|proc| *proc == acting || !group.contains(proc)).collect();
        for &one in &wanted {
            machines().filter(|other| !wanted.contains(other)).for_each(|other| self.world.part(one, other));
        }
        for _ in 0..pick(&mut self.rng, &[0, 10]) {
            self.ask_at(acting, &wanted);
            self.pass(50)?;
        }
        self.busy_for(5000)
    }

    /// Lets the operator and the client work for up to this long.
    fn busy_for(&mut self, ms: u64) -> Result<(), String> {
        let until_us = self.world.now_us + self.rng.below(ms * 1000);
        while self.world.now_us < until_us {
            self.ask_something();
            let gap_ms = self.rng.below(300);
            self.pass(gap_ms)?;
        }
        Ok(())
    }

    fn draw_group(&mut self) -> Vec<ProcId> {
        let mut all: Vec<ProcId> = machines().collect();
        (0..pick(&mut self.rng, &[1, 3, 3, 5])).map(|_| all.swap_remove(self.rng.index(all.len()))).collect()
    }

    fn cut_off(&mut self, proc: ProcId) {
        machines().filter(|&other| other != proc).for_each(|other| self.world.part(proc, other));
    }

    fn crash(&mut self, proc: ProcId) {
        let loses_power = self.rng.once_in(2);
        self.world.crash(proc, loses_power);
        if loses_power {
            self.world.procs[proc.0].reboot(&mut self.rng);
        }
    }

    fn destroy(&mut self, proc: ProcId) {
        self.crash(proc);
        self.world.procs[proc.0].empty_disk();
        self.world.procs[proc.0].list.durable = None;
    }
}
