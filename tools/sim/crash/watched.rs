//! The disk of the crash sweep.

use super::Acknowledged;
use bytes::Bytes;
use gtstore_engine::testing::{Rng, SimDisk};
use gtstore_engine::{FileName, Storage};
use std::io;
use std::rc::Rc;

/// A disk that snapshots itself before its operations.
pub(super) struct Watched {
    pub(super) disk: SimDisk,
    /// The snapshots: the disk before an operation, and what had been acknowledged by then.
    pub(super) kept: Vec<(SimDisk, Rc<Acknowledged>)>,
    pub(super) acknowledged: Rc<Acknowledged>,
    keep_one_in: u64,
    rng: Rng,
}

impl Watched {
    pub(super) fn new(disk: SimDisk, keep_one_in: u64, seed: u64) -> Self {
        Self { disk, kept: Vec::new(), acknowledged: Rc::default(), keep_one_in, rng: Rng::new(seed) }
    }

    /// Sometimes takes a snapshot. Returns the disk, for the operation.
    fn noted(&mut self) -> &mut SimDisk {
        if self.rng.once_in(self.keep_one_in) {
            self.kept.push((self.disk.clone(), Rc::clone(&self.acknowledged)));
        }
        &mut self.disk
    }
}

impl Storage for Watched {
    fn append(&mut self, file: FileName, bytes: &[u8]) -> io::Result<()> {
        self.noted().append(file, bytes)
    }
    fn extend(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.noted();
        // A write may stop half way.
        if bytes.len() > 1 && self.rng.once_in(4) {
            let mut part = self.disk.clone();
            part.extend(file, offset, &bytes[..self.rng.index(bytes.len())])?;
            if self.rng.once_in(self.keep_one_in) {
                self.kept.push((part, Rc::clone(&self.acknowledged)));
            }
        }
        self.disk.extend(file, offset, bytes)
    }
    fn overwrite(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.noted().overwrite(file, offset, bytes)
    }
    fn sync(&mut self, file: FileName) -> io::Result<()> {
        self.noted().sync(file)
    }
    fn sync_directory(&mut self) -> io::Result<()> {
        self.noted().sync_directory()
    }
    fn read(&mut self, file: FileName) -> io::Result<Option<Bytes>> {
        self.disk.read(file)
    }
    fn read_at(&mut self, file: FileName, offset: u64, length: usize) -> io::Result<Option<Bytes>> {
        self.disk.read_at(file, offset, length)
    }
    fn truncate(&mut self, file: FileName, length: u64) -> io::Result<()> {
        self.noted().truncate(file, length)
    }
    fn list(&mut self) -> io::Result<Vec<FileName>> {
        self.disk.list()
    }
    fn remove(&mut self, file: FileName) -> io::Result<()> {
        self.noted().remove(file)
    }
    fn rename(&mut self, from: FileName, to: FileName) -> io::Result<()> {
        self.noted().rename(from, to)
    }
}
