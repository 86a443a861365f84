//! Faults other than crashes: restored snapshots, cloned machines, failed syncs and graceful stops.

use super::process::{ProcId, Running};
use super::world::{Outside, Snapshot, World};
use gtstore_engine::testing::{DiskCall, Rng};

/// How long a process is down, in microseconds.
const AWAY_US: (u64, u64) = (50_000, 3_000_000);

impl World {
    /// Alternately snapshots a node's directory and restores it. Returns the affected process, if any.
    pub(super) fn put_back(&mut self, rng: &mut Rng, victim: ProcId) -> Option<ProcId> {
        let Some(snapshot) = self.snapshot.take() else {
            let was_running = rng.once_in(2);
            if !was_running {
                self.away(rng, victim);
            }
            let mut disk = self.procs[victim.0].disk.clone();
            if was_running {
                disk.lose_power(rng);
            }
            self.snapshot = Some(Snapshot { of: victim, disk, was_running });
            return Some(victim);
        };
        let of = snapshot.of;
        if self.gone.contains_key(&of) || !self.procs[of.0].is_up() {
            self.snapshot = Some(snapshot);
            return None;
        }
        self.note(|| format!("the directory of node{} is put back from a snapshot", of.0));
        self.away(rng, of);
        self.procs[of.0].replace_disk(snapshot.disk);
        self.procs[of.0].boot_id += u64::from(snapshot.was_running);
        self.seen.note_put_back(self.now_us, of);
        self.seen.note_restored(of);
        Some(of)
    }

    fn away(&mut self, rng: &mut Rng, proc: ProcId) {
        self.kill_for(proc, rng.range(AWAY_US.0, AWAY_US.1));
    }

    /// Clones a machine, so that two processes claim one node identity. The node may continue from either directory,
    /// depending on which process is up.
    pub(super) fn clone_machine(&mut self, original: ProcId, copy: ProcId) {
        self.note(|| format!("node{} starts from an image of node{}", copy.0, original.0));
        let image = self.procs[original.0].disk.clone();
        self.procs[copy.0].replace_disk(image);
        let node = *self.images.entry(original).or_insert(original);
        self.images.insert(copy, node);
        self.order(0, Outside::Restart(copy));
    }

    /// Handles a process rejected as a duplicate: it restarts with an empty directory.
    pub(super) fn turned_away(&mut self, proc: ProcId) {
        if !self.images.contains_key(&proc) {
            let name = self.name_of(proc).to_owned();
            self.fatal.push(format!("{name} is turned away, though no other process has its directory"));
        }
        self.stopped(proc);
        if self.images.get(&proc) == Some(&proc) {
            // What the original has stored since it was cloned is gone now, and not only once its clone has joined.
            self.seen.note_loss(self.now_us, proc, gtstore_protocol::ring::Durability::Sync);
        }
        self.procs[proc.0].empty_disk();
        self.displaced.insert(proc);
        // A snapshot of the old directory does not apply to the new node.
        self.snapshot.take_if(|snapshot| snapshot.of == proc);
    }

    /// Handles a failed sync: the node tries to record it on disk, and exits. The unsynced data is gone when it
    /// restarts.
    pub(super) fn sync_failed(&mut self, proc: ProcId) {
        let process = &mut self.procs[proc.0];
        process.sync_fails = false;
        if let Running::Node(node) = &mut process.running {
            // Half the time the sync of that record fails, too.
            if self.now_us.is_multiple_of(2) {
                process.disk.fail_next(DiskCall::Sync, std::io::ErrorKind::Other);
            }
            let _ = node.doubt_unsynced(&mut process.disk);
            process.disk.fail_no_more();
        }
        process.has_dropped = process.disk.drop_unwritten();
        self.seen.note_loss(self.now_us, proc, gtstore_protocol::ring::Durability::Os);
        self.stopped(proc);
    }

    /// Ends a node that has stopped gracefully, as the real server does: its queue is written and synced, and the stop
    /// is marked. Half the time its machine is then rebooted, which must not lose any data.
    pub(super) fn stopped_in_order(&mut self, proc: ProcId) {
        let process = &mut self.procs[proc.0];
        let is_synced = !process.sync_fails && {
            // What does not fit on a full disk is dropped.
            let mut queue = process.disk_queue.iter();
            let written = queue.position(|request| process.writer.write(&mut process.disk, request).is_err());
            process.disk_queue.drain(..written.unwrap_or(process.disk_queue.len()));
            process.writer.sync(&mut process.disk).is_ok()
        };
        let is_marked = is_synced
            && matches!(&process.running, Running::Node(node) if node.mark_stop(&mut process.disk).is_ok());
        let mut rng = Rng::new(self.rng.any());
        self.away(&mut rng, proc);
        if is_marked && rng.once_in(2) {
            self.note(|| format!("the machine of node{} is rebooted", proc.0));
            self.procs[proc.0].reboot(&mut rng);
        }
    }

    /// Schedules the restart of a node that has ended.
    pub(super) fn stopped(&mut self, proc: ProcId) {
        let mut rng = Rng::new(self.rng.any());
        self.away(&mut rng, proc);
    }
}
