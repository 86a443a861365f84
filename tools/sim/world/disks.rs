//! Simulated log threads: writes, syncs and their failures. Reads are delayed, unordered, and concurrent with them.

use super::{Outside, What, World};
use crate::process::{ProcId, Running};
use gtstore_engine::testing::{DiskCall, carry_out_read};
use gtstore_engine::{DiskEvent, DiskRequest, ReadRequest, is_full};
use gtstore_manager as manager;
use gtstore_node as node;
use std::io::ErrorKind;

/// Retry interval on a full disk, as in the real server.
const RETRY_US: u64 = 100_000;
/// Sync latency during a slow-disk fault.
const SLOW_SYNC_US: (u64, u64) = (50_000, 500_000);
/// Read latency in microseconds, from a page cache hit to a queued read on a slow disk.
const READ_US: (u64, u64) = (10, 20_000);

impl World {
    pub(super) fn order_read(&mut self, proc: ProcId, request: ReadRequest) {
        let wait_us = self.rng.range(READ_US.0, READ_US.1);
        let life = self.procs[proc.0].life;
        self.at(self.now_us + wait_us, What::Read { proc, life, request });
    }

    pub(super) fn read(&mut self, proc: ProcId, life: u64, request: &ReadRequest) {
        if self.procs[proc.0].life == life {
            let done = carry_out_read(&mut self.procs[proc.0].disk, request);
            self.tell_node(proc, node::io::Input::Read(done));
        }
    }

    pub(super) fn queue_disk(&mut self, proc: ProcId, request: DiskRequest) {
        // Power losses are most dangerous while a write is in flight.
        let replaces = matches!(request, DiskRequest::Replace { .. });
        let chances = self.climate.crash_per_mille * if replaces { 10 } else { 1 };
        if self.rng.chance(chances) {
            let soon_us = self.rng.below(self.climate.sync_us.1);
            self.order(soon_us, Outside::PowerLoss(proc));
        }
        self.procs[proc.0].disk_queue.push_back(request);
        self.disk_begin(proc);
    }

    /// Wakes the log thread, which takes the whole queue after a short delay.
    fn disk_begin(&mut self, proc: ProcId) {
        let wait_us = self.rng.below(self.climate.sync_us.1 / 2);
        let process = &mut self.procs[proc.0];
        if process.disk_busy || process.disk_queue.is_empty() {
            return;
        }
        process.disk_busy = true;
        let wait_us = if process.disk_full { RETRY_US } else { wait_us };
        let life = process.life;
        self.at(self.now_us + wait_us, What::DiskWrite { proc, life });
    }

    /// Writes queued requests until the disk is full, and schedules the sync.
    pub(super) fn disk_write(&mut self, proc: ProcId, life: u64) {
        let is_slow = self.procs[proc.0].disk_slow_until > self.now_us;
        let latency = if is_slow { SLOW_SYNC_US } else { self.climate.sync_us };
        let sync_us = self.rng.range(latency.0, latency.1);
        let process = &mut self.procs[proc.0];
        if process.life != life {
            return;
        }
        let was_full = std::mem::take(&mut process.disk_full);
        while let Some(request) = process.disk_queue.pop_front() {
            match process.writer.write(&mut process.disk, &request) {
                Ok(()) => process.meters.note_written(&request),
                Err(error) if is_full(&error) => {
                    process.disk_queue.push_front(request);
                    process.disk_full = true;
                    break;
                }
                // Replacing a file includes a sync, so an injected sync failure can also surface here.
                Err(_) if process.sync_fails => return self.sync_failed(proc),
                Err(error) => self.fatal.push(format!("{}: {error}", process.name)),
            }
        }
        let (written, is_full) = (process.writer.written(), process.disk_full);
        let done_us = (self.now_us + process.sync_us.unwrap_or(sync_us)).max(process.disk_stalled_until);
        self.check_stored_level(proc);
        self.at(done_us, What::DiskDone { proc, life });
        if is_full != was_full {
            let name = self.procs[proc.0].name.clone();
            self.note(|| format!("{name} has {} on its disk", if is_full { "no room" } else { "room" }));
            self.disk_event(proc, if is_full { DiskEvent::Full } else { DiskEvent::Room });
        }
        self.disk_event(proc, DiskEvent::Written(written));
        self.measure_disk(proc, is_full != was_full);
    }

    pub(super) fn disk_done(&mut self, proc: ProcId, life: u64) {
        let process = &mut self.procs[proc.0];
        if process.life != life {
            return;
        }
        if process.sync_fails {
            process.disk.fail_next(DiskCall::Sync, ErrorKind::Other);
        }
        match process.writer.sync(&mut process.disk) {
            Err(_) if process.sync_fails => return self.sync_failed(proc),
            Err(error) => self.fatal.push(format!("{}: {error}", process.name)),
            Ok(()) => {}
        }
        process.disk_busy = false;
        let synced = process.writer.synced();
        self.disk_event(proc, DiskEvent::Synced(synced));
        self.disk_begin(proc);
    }

    pub(super) fn disk_event(&mut self, proc: ProcId, event: DiskEvent) {
        match self.procs[proc.0].running {
            Running::Manager(_) => self.tell_manager(proc, manager::io::Input::Disk(event)),
            Running::Node(_) => self.tell_node(proc, node::io::Input::Disk(event)),
            Running::Client(_) | Running::Down => {}
        }
    }
}
