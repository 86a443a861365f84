//! Jobs that wait for registers from the disk. Jobs on the same key share a read, so a crowd at a cold key costs one.

use super::ids::JobId;
use super::job::Job;
use crate::disk_wait::DiskWait;
use crate::env::Env;
use crate::limits::FETCH_MS;
use crate::pending::{Owner, RowId};
use gtstore_engine::Loaded;
use gtstore_protocol::types::{Key, Shard};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Loads {
    all: BTreeMap<RowId, Load>,
    by_key: BTreeMap<(Shard, Key), RowId>,
}

#[derive(Debug)]
struct Load {
    key: (Shard, Key),
    waiters: Vec<JobId>,
}

impl Loads {
    /// Waits for the reads that a job has begun.
    pub fn begin(&mut self, job: &mut Job, env: &mut Env) {
        let (wanted, deadline) = (std::mem::take(&mut job.reads.wanted), env.now().after_ms(FETCH_MS));
        let row = env.base.wait_for_disk(DiskWait::new(Owner::Strong, &Loaded::new(), &wanted, deadline));
        let key = (job.shard, job.key.clone());
        if !job.has_several_keys() {
            self.by_key.insert(key.clone(), row);
        }
        self.all.insert(row, Load { key, waiters: vec![job.id] });
    }

    /// Adds a job to the waiters of a read of its key, if one is in flight and the job has not read from the disk
    /// before. Returns whether the job now waits.
    #[inline]
    pub fn join(&mut self, job: &Job) -> bool {
        if self.by_key.is_empty() || !job.reads.loaded.is_empty() || job.reads.is_disk_failing {
            return false;
        }
        let load = self.by_key.get(&(job.shard, job.key.clone())).and_then(|row| self.all.get_mut(row));
        load.map(|load| load.waiters.push(job.id)).is_some()
    }

    /// The jobs that wait for the disk. Some may have ended.
    pub fn waiting(&self) -> impl Iterator<Item = JobId> {
        self.all.values().flat_map(|load| &load.waiters).copied()
    }

    /// Ends the load of a pending row, and returns its jobs; `None` if the row is not a load's.
    pub fn take(&mut self, row: RowId) -> Option<Vec<JobId>> {
        let Load { key, waiters } = self.all.remove(&row)?;
        if self.by_key.get(&key) == Some(&row) {
            self.by_key.remove(&key);
        }
        Some(waiters)
    }
}
