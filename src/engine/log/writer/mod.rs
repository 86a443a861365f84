//! The log's writer: carries out disk requests, in order, over a [`Storage`].
//!
//! The engine decides where segments start and the server decides when to sync. The writer keeps the ordering that
//! durability depends on. A reported sync covers all earlier files and their directory entries. Files are removed only
//! after all earlier writes are durable. An append that does not fit is rolled back.

use super::record::{SEGMENT_HEADER_BYTES, segment_header};
use crate::storage::replace;
use crate::{DiskRequest, FileName, Manifest, Storage, Ticket};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::wire::table_level;
use std::io;

/// Carries out the engine's disk requests. The server's log thread and the simulator both run this code.
///
/// Group commit: call [`write`](Self::write) for everything that is queued, then
/// [`sync`](Self::sync) once if [`wants_sync`](Self::wants_sync), then report
/// [`written`](Self::written) and [`synced`](Self::synced). To write on while another thread
/// syncs, take a [`sync_plan`](Self::sync_plan) instead, let that thread carry it out, and then
/// say so with [`synced_to`](Self::synced_to).
#[derive(Debug, Default)]
pub struct LogWriter {
    /// The segment being appended to, by its start, and the length of its file.
    segment: Option<(u64, u64)>,
    /// Files with bytes that are not synced, in the order of their first such byte, each with the
    /// last request that wrote to it.
    unsynced: Vec<(FileName, Ticket)>,
    /// The last request that made a file, if the directory was not synced since.
    created: Option<Ticket>,
    written: Ticket,
    synced: Ticket,
    /// The latest request that needs a sync.
    awaited: Ticket,
    planted: Planted,
}

/// The syncs that make everything up to a request durable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SyncPlan {
    /// The last request that is durable once the plan has been carried out.
    pub ticket: Ticket,
    /// The files to sync, in this order.
    pub files: Vec<FileName>,
    /// Whether to sync the directory, after the files.
    pub directory: bool,
}

impl SyncPlan {
    /// Carries the plan out.
    ///
    /// # Errors
    /// An I/O error. The process must stop and must not retry the sync.
    pub fn carry_out(&self, storage: &mut impl Storage) -> io::Result<()> {
        for &file in &self.files {
            storage.sync(file)?;
        }
        if self.directory { storage.sync_directory() } else { Ok(()) }
    }
}

impl LogWriter {
    /// A new writer. `planted` selects the bugs that the simulator injects on purpose.
    #[must_use]
    pub fn new(planted: Planted) -> Self {
        Self { planted, ..Self::default() }
    }

    /// Carries out one request, except for the sync of an append.
    ///
    /// # Errors
    /// An I/O error. If the disk was full ([`is_full`]), this request must be retried before any other. After
    /// any other error the process must stop without acknowledging later writes.
    pub fn write(&mut self, storage: &mut impl Storage, request: &DiskRequest) -> io::Result<()> {
        match request {
            DiskRequest::Append { ticket, segment, position, bytes, sync } => {
                self.append(storage, *ticket, (*segment, *position), bytes)?;
                self.written = *ticket;
                if *sync {
                    self.awaited = *ticket;
                }
            }
            DiskRequest::Replace { ticket, file, bytes } => {
                // These files make claims about the log, so all earlier writes must be durable first. The manifest
                // lists complete segments and omits obsolete ones. The identity file lists the node's restarts that
                // this directory has caught up with. The fence file says that older hints and values are gone.
                let tells_of_log = match file {
                    FileName::Manifest => !self.planted.is(Mutant::ManifestBeforeSync),
                    FileName::Fence => !self.planted.is(Mutant::FenceBeforeSync),
                    file => *file == FileName::Identity,
                };
                if tells_of_log {
                    self.sync(storage)?;
                }
                // Raise the manifest's level first, so that an older release refuses the directory. It would otherwise
                // move the new table aside as damaged, and go on to use the records that follow it.
                if *file == FileName::Table && !self.planted.is(Mutant::TableBeforeManifest) {
                    Manifest::raise(storage, table_level(bytes))?;
                }
                replace(storage, *file, bytes)?;
                self.created = None;
                self.written = *ticket;
                self.awaited = *ticket;
            }
            DiskRequest::Remove { ticket, files } => {
                self.sync(storage)?;
                for file in files {
                    storage.remove(*file)?;
                }
                storage.sync_directory()?;
                self.created = None;
                (self.written, self.synced) = (*ticket, *ticket);
            }
        }
        Ok(())
    }

    fn append(
        &mut self,
        storage: &mut impl Storage,
        ticket: Ticket,
        (start, position): (u64, u64),
        bytes: &[u8],
    ) -> io::Result<()> {
        let header_bytes = SEGMENT_HEADER_BYTES as u64;
        let length = match self.segment {
            Some((present, length)) if present == start => length,
            Some(_) | None => header_bytes.saturating_add(position.saturating_sub(start)),
        };
        if position.checked_sub(start).and_then(|bytes| bytes.checked_add(header_bytes)) != Some(length) {
            let what = format!("log position {position} is not the end of segment {start}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
        }
        let file = FileName::Segment(start);
        let is_new = position == start;
        let header = segment_header(start);
        let outcome = if is_new { storage.extend(file, 0, &header) } else { Ok(()) };
        if let Err(error) = outcome.and_then(|()| storage.extend(file, length, bytes)) {
            // Out of file descriptors: nothing was written, and the file could not be opened to truncate it.
            if is_full(&error) && !is_out_of_files(&error) {
                undo(storage, file, if is_new { None } else { Some(length) })?;
            }
            return Err(error);
        }
        self.segment = Some((start, length + bytes.len() as u64));
        match self.unsynced.last_mut() {
            Some(last) if last.0 == file => last.1 = ticket,
            Some(_) | None => self.unsynced.push((file, ticket)),
        }
        if is_new {
            self.created = Some(ticket);
        }
        Ok(())
    }

    /// Makes everything written durable.
    ///
    /// # Errors
    /// As for [`SyncPlan::carry_out`].
    pub fn sync(&mut self, storage: &mut impl Storage) -> io::Result<()> {
        if let Some(plan) = self.sync_plan() {
            plan.carry_out(storage)?;
            self.synced_to(&plan);
        }
        Ok(())
    }

    /// The syncs that would make all writes so far durable; `None` if they already are.
    ///
    /// Run one plan at a time. Do not remove files meanwhile, unless the sync uses handles that stay valid after an
    /// unlink.
    #[must_use]
    pub fn sync_plan(&self) -> Option<SyncPlan> {
        let skipped =
            if self.planted.is(Mutant::SkipSealSync) { self.unsynced.len().saturating_sub(1) } else { 0 };
        (self.synced < self.written).then(|| SyncPlan {
            ticket: self.written,
            files: self.unsynced.iter().skip(skipped).map(|entry| entry.0).collect(),
            directory: self.created.is_some() && !self.planted.is(Mutant::SkipDirectorySync),
        })
    }

    /// Records that a plan was carried out.
    pub fn synced_to(&mut self, plan: &SyncPlan) {
        self.unsynced.retain(|entry| entry.1 > plan.ticket);
        self.created = self.created.filter(|ticket| *ticket > plan.ticket);
        self.synced = self.synced.max(plan.ticket);
    }

    /// Whether a request is waiting for a sync.
    #[must_use]
    pub fn wants_sync(&self) -> bool {
        self.synced < self.awaited
    }

    /// The last request that was carried out.
    #[must_use]
    pub fn written(&self) -> Ticket {
        self.written
    }

    /// The last request that is durable.
    #[must_use]
    pub fn synced(&self) -> Ticket {
        self.synced
    }
}

/// Whether an error means that disk space or file descriptors have run out. Such a request is retried.
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::WriteZero
    ) || is_out_of_files(error)
}

/// ENFILE and EMFILE: the system or the process has too many open files.
const TOO_MANY_FILES: [i32; 2] = [23, 24];

fn is_out_of_files(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|number| TOO_MANY_FILES.contains(&number))
}

/// Rolls back a partial append: truncates the file to its former length, or removes it if it was new.
///
/// A copy-on-write file system may have no space even for the rollback. The partial bytes then stay. The retry
/// overwrites them with the same bytes, and after a crash they count as a torn tail.
///
/// # Errors
/// The rollback failed for another reason. The error never looks like a full disk, so the request is not retried.
fn undo(storage: &mut impl Storage, file: FileName, length: Option<u64>) -> io::Result<()> {
    let outcome = match length {
        Some(length) => storage.truncate(file, length),
        None => storage.remove(file),
    };
    match outcome {
        Err(error) if !is_full(&error) => {
            let name = file.to_text();
            Err(io::Error::other(format!("the rest of a failed append cannot be taken off {name}: {error}")))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
