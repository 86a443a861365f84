//! A simulated disk that can lose unsynced data and inject errors.
//!
//! Files are inodes behind a directory. A process crash loses nothing, because the page cache survives. A power loss
//! keeps synced data and a random part of the rest: any pages of a file, at any length, and any directory changes whose
//! predecessors on the same name are kept too.

use super::rng::Rng;
use crate::{FileName, Storage};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

/// The unit of atomic writes. Smaller than on real disks, so that small logs tear in more places.
const PAGE_BYTES: usize = 64;

/// One simulated data directory. A clone costs little: files are shared until they change.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    inodes: Vec<Arc<Inode>>,
    directory: BTreeMap<FileName, usize>,
    durable_directory: BTreeMap<FileName, usize>,
    /// Changes of the directory that are not synced.
    changes: Vec<Change>,
    /// The disk's capacity in bytes; `None` for unlimited.
    capacity: Option<u64>,
    /// Bytes preallocated at a time for a segment.
    room: usize,
    /// Bytes of files that cannot be read back.
    lost: Vec<(FileName, Range<u64>)>,
    /// Opening a file for writing fails with EMFILE.
    lacks_files: bool,
    /// The next call of this kind fails.
    failing: Option<(DiskCall, ErrorKind)>,
    tape: Option<Tape>,
}

/// A kind of call that can be made to fail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskCall {
    /// [`Storage::append`]; half of the bytes are written.
    Append,
    /// [`Storage::sync`]; the dirty data never reaches the disk, although it stays readable and later syncs succeed.
    Sync,
    /// [`Storage::sync_directory`].
    SyncDirectory,
    /// [`Storage::read`] and [`Storage::read_at`].
    Read,
    /// [`Storage::truncate`].
    Truncate,
    /// [`Storage::remove`].
    Remove,
    /// [`Storage::rename`].
    Rename,
}

#[derive(Clone, Debug, Default)]
struct Inode {
    bytes: Vec<u8>,
    /// Length of the durable prefix.
    synced: usize,
    /// Durable bytes removed by an unsynced truncation.
    cut: Vec<u8>,
    /// Ranges that will never reach the disk, because their sync failed.
    unwritten: Vec<Range<usize>>,
    /// Overwritten durable bytes, by offset: the old value, and whether the sync of the new one failed.
    old: BTreeMap<usize, (u8, bool)>,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Create(FileName, usize),
    Remove(FileName),
    Rename(FileName, FileName),
}

impl Change {
    fn names(self) -> [FileName; 2] {
        match self {
            Change::Create(name, _) | Change::Remove(name) => [name, name],
            Change::Rename(from, to) => [from, to],
        }
    }

    fn apply(self, directory: &mut BTreeMap<FileName, usize>) {
        match self {
            Change::Create(name, inode) => drop(directory.insert(name, inode)),
            Change::Remove(name) => drop(directory.remove(&name)),
            Change::Rename(from, to) => {
                if let Some(inode) = directory.remove(&from) {
                    directory.insert(to, inode);
                }
            }
        }
    }
}

/// A recording of a disk's operations, for replay up to any point.
#[derive(Clone, Debug)]
struct Tape {
    start: Box<SimDisk>,
    steps: Arc<Vec<Step>>,
}

/// One call that changes something.
#[derive(Clone, Debug)]
enum Step {
    /// File, offset, data, and bytes to preallocate after it.
    Write(FileName, u64, Bytes, usize),
    Overwrite(FileName, u64, Bytes),
    Sync(FileName),
    FailedSync(FileName),
    LosePower(Rng),
    SyncDirectory,
    Truncate(FileName, u64),
    Remove(FileName),
    Rename(FileName, FileName),
}

/// Replays a recording step by step.
#[derive(Debug)]
pub struct Replay {
    disk: SimDisk,
    steps: Arc<Vec<Step>>,
    at: usize,
}

impl Replay {
    /// The disk at the current step, as the writing process saw it.
    #[must_use]
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// How many steps were taken.
    #[must_use]
    pub fn at(&self) -> usize {
        self.at
    }

    /// Replays the next step. Returns false at the end.
    pub fn step(&mut self) -> bool {
        let Some(step) = self.steps.get(self.at) else { return false };
        self.at += 1;
        // A step that failed when it was recorded fails again.
        let _ = match step {
            Step::Write(file, offset, bytes, room) => self.disk.write(*file, *offset, bytes, *room),
            Step::Overwrite(file, offset, bytes) => self.disk.write_over(*file, *offset, bytes),
            Step::Sync(file) => self.disk.sync(*file),
            Step::FailedSync(file) => self.disk.fail_sync(*file),
            Step::SyncDirectory => self.disk.sync_directory(),
            Step::LosePower(rng) => {
                self.disk.lose_power(&mut rng.clone());
                Ok(())
            }
            Step::Truncate(file, length) => self.disk.truncate(*file, *length),
            Step::Remove(file) => self.disk.remove(*file),
            Step::Rename(from, to) => self.disk.rename(*from, *to),
        };
        true
    }
}

impl SimDisk {
    /// Starts recording every step, for [`replay`](Self::replay) and
    /// [`crash_at`](Self::crash_at).
    pub fn record(&mut self) {
        self.tape = None;
        self.tape = Some(Tape { start: Box::new(self.clone()), steps: Arc::default() });
    }

    /// Steps recorded so far.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.tape.as_ref().map_or(0, |tape| tape.steps.len())
    }

    /// A replay from the start of the recording.
    #[must_use]
    pub fn replay(&self) -> Replay {
        let disk = self.tape.as_ref().map_or_else(|| self.clone(), |tape| (*tape.start).clone());
        Replay {
            disk,
            steps: self.tape.as_ref().map(|tape| Arc::clone(&tape.steps)).unwrap_or_default(),
            at: 0,
        }
    }

    /// The disk after the first `steps` recorded steps and a power loss.
    #[must_use]
    pub fn crash_at(&self, steps: usize, rng: &mut Rng) -> SimDisk {
        let mut replay = self.replay();
        while replay.at < steps && replay.step() {}
        replay.disk.lose_power(rng);
        replay.disk
    }

    /// Sets how many bytes fit on the disk; `None` for any number.
    pub fn set_capacity(&mut self, bytes: Option<u64>) {
        self.capacity = bytes;
    }

    /// Preallocates segments `bytes` at a time, as the real storage does.
    pub fn make_room(&mut self, bytes: usize) {
        self.room = bytes;
    }

    /// Whether a capacity is set.
    #[must_use]
    pub fn is_limited(&self) -> bool {
        self.capacity.is_some()
    }

    /// Makes the next call of a kind fail.
    pub fn fail_next(&mut self, call: DiskCall, kind: ErrorKind) {
        self.failing = Some((call, kind));
    }

    /// Cancels a pending injected failure.
    pub fn fail_no_more(&mut self) {
        self.failing = None;
    }

    /// Flips one bit, durably; false if the file has no such byte.
    pub fn flip(&mut self, file: FileName, byte: u64, bit: u8) -> bool {
        let at = usize::try_from(byte).unwrap_or(usize::MAX);
        let inode = self.inode(file).ok();
        inode.and_then(|inode| inode.bytes.get_mut(at)).map(|held| *held ^= 1 << (bit & 7)).is_some()
    }

    /// Simulates running out of file descriptors.
    #[cfg(test)]
    pub fn lack_files(&mut self, lacks_files: bool) {
        self.lacks_files = lacks_files;
    }

    fn open_to_write(&self) -> io::Result<()> {
        if self.lacks_files { Err(io::Error::from_raw_os_error(24)) } else { Ok(()) }
    }

    /// Makes every read of this byte range fail, like a bad block.
    #[cfg(test)]
    pub fn wear_out(&mut self, file: FileName, bytes: Range<u64>) {
        self.lost.push((file, bytes));
    }

    /// A file's length.
    #[must_use]
    pub fn length(&self, file: FileName) -> Option<u64> {
        self.directory.get(&file).and_then(|at| self.inodes.get(*at)).map(|inode| inode.bytes.len() as u64)
    }

    /// Bytes of all files.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.directory.keys().filter_map(|&file| self.length(file)).sum()
    }

    /// The machine loses power.
    pub fn lose_power(&mut self, rng: &mut Rng) {
        self.note(|| Step::LosePower(rng.clone()));
        let manner = Manner::draw(rng);
        self.lose(manner, rng);
    }

    /// Evicts the data of failed syncs from the page cache, which exposes zeros or the old contents. Returns whether
    /// anything changed.
    pub fn drop_unwritten(&mut self) -> bool {
        let mut changes = false;
        for inode in &mut self.inodes {
            if !inode.unwritten.is_empty() || !inode.old.is_empty() {
                changes |= Arc::make_mut(inode).drop_unwritten();
            }
        }
        changes
    }

    /// A copy after the worst possible power loss, with all unsynced data gone.
    #[must_use]
    pub fn synced_alone(&self) -> SimDisk {
        let mut disk = self.clone();
        disk.lose(Manner::Nothing, &mut Rng::new(0));
        disk
    }

    fn lose(&mut self, manner: Manner, rng: &mut Rng) {
        let mut directory = std::mem::take(&mut self.durable_directory);
        let mut lost = BTreeSet::new();
        for change in self.changes.drain(..) {
            let names = change.names();
            if names.iter().any(|name| lost.contains(name)) || !manner.keeps(rng) {
                lost.extend(names);
            } else {
                change.apply(&mut directory);
            }
        }
        self.durable_directory.clone_from(&directory);
        self.directory = directory;
        for inode in &mut self.inodes {
            let is_synced = inode.synced == inode.bytes.len() && inode.cut.is_empty();
            if !is_synced || !inode.unwritten.is_empty() || !inode.old.is_empty() {
                Arc::make_mut(inode).lose_power(manner, rng);
            }
        }
        self.failing = None;
    }

    fn inode(&mut self, file: FileName) -> io::Result<&mut Inode> {
        let missing = || io::Error::from(ErrorKind::NotFound);
        let at = self.directory.get(&file).ok_or_else(missing)?;
        self.inodes.get_mut(*at).map(Arc::make_mut).ok_or_else(missing)
    }

    /// Records a step, if recording.
    fn note(&mut self, step: impl FnOnce() -> Step) {
        if let Some(tape) = &mut self.tape {
            Arc::make_mut(&mut tape.steps).push(step());
        }
    }

    fn fails(&mut self, call: DiskCall) -> io::Result<()> {
        match self.failing.take_if(|(failing, _)| *failing == call) {
            Some((_, kind)) => Err(kind.into()),
            None => Ok(()),
        }
    }

    /// Silently marks the file's dirty data as never to be written.
    fn fail_sync(&mut self, file: FileName) -> io::Result<()> {
        self.note(|| Step::FailedSync(file));
        let inode = self.inode(file)?;
        inode.unwritten.push(inode.synced..inode.bytes.len());
        inode.old.values_mut().for_each(|(_, stays)| *stays = true);
        Ok(())
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.directory);
        self.changes.push(change);
    }

    /// Writes as much as fits, and preallocates up to `room` bytes after it.
    fn write_out(&mut self, file: FileName, offset: u64, bytes: &[u8], room: usize) -> io::Result<()> {
        self.open_to_write()?;
        if let Err(error) = self.fails(DiskCall::Append) {
            self.write(file, offset, &bytes[..bytes.len() / 2], 0)?;
            return Err(error);
        }
        let free = self.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(self.used()));
        let over = self.length(file).unwrap_or(0).saturating_sub(offset);
        let fits = usize::try_from(free.saturating_add(over)).unwrap_or(usize::MAX);
        self.write(
            file,
            offset,
            &bytes[..bytes.len().min(fits)],
            room.min(fits.saturating_sub(bytes.len())),
        )?;
        if fits < bytes.len() { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn write(&mut self, file: FileName, offset: u64, bytes: &[u8], room: usize) -> io::Result<()> {
        self.note(|| Step::Write(file, offset, Bytes::copy_from_slice(bytes), room));
        if !self.directory.contains_key(&file) {
            self.inodes.push(Arc::default());
            self.change(Change::Create(file, self.inodes.len() - 1));
        }
        self.inode(file)?.write(usize::try_from(offset).unwrap_or(usize::MAX), bytes, room);
        Ok(())
    }

    fn write_over(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.note(|| Step::Overwrite(file, offset, Bytes::copy_from_slice(bytes)));
        let at = usize::try_from(offset).unwrap_or(usize::MAX);
        if self.inode(file)?.overwrite(at, bytes) { Ok(()) } else { Err(ErrorKind::InvalidInput.into()) }
    }
}

/// How much unsynced data survives a power loss.
#[derive(Clone, Copy, Debug)]
enum Manner {
    Nothing,
    Everything,
    /// Each piece survives with this probability, per mille.
    Some(u64),
}

impl Manner {
    fn draw(rng: &mut Rng) -> Self {
        match rng.below(8) {
            0 => Manner::Nothing,
            1 => Manner::Everything,
            _ => Manner::Some(rng.range(100, 950)),
        }
    }

    fn keeps(self, rng: &mut Rng) -> bool {
        match self {
            Manner::Nothing => false,
            Manner::Everything => true,
            Manner::Some(per_mille) => rng.chance(per_mille),
        }
    }
}

impl Inode {
    /// Writes at an offset, and preallocates `room` bytes if the file grows.
    fn write(&mut self, at: usize, bytes: &[u8], room: usize) {
        let (over, beyond) = bytes.split_at(self.bytes.len().saturating_sub(at).min(bytes.len()));
        self.overwrite(at, over);
        if !beyond.is_empty() {
            self.bytes.extend_from_slice(beyond);
            self.bytes.resize(self.bytes.len() + room, 0);
        }
    }

    fn sync(&mut self) {
        self.synced = self.bytes.len();
        self.cut.clear();
        self.old.retain(|_, (_, stays)| *stays);
    }

    /// Overwrites existing bytes. Returns false if the range extends past the end.
    fn overwrite(&mut self, at: usize, bytes: &[u8]) -> bool {
        let range = at..at.saturating_add(bytes.len());
        let synced = self.synced;
        let Some(held) = self.bytes.get_mut(range.clone()) else { return false };
        // Keep the oldest saved values: after a failed sync they are still the ones on disk.
        self.old.range_mut(range.clone()).for_each(|(_, (_, stays))| *stays = false);
        for (at, (&old, &new)) in (range.start..synced).zip(held.iter().zip(bytes)) {
            // Save the changed bytes, and one unchanged byte per page to mark the page as dirty.
            if old != new || at == range.start || at % PAGE_BYTES == 0 {
                self.old.entry(at).or_insert((old, false));
            }
        }
        held.copy_from_slice(bytes);
        // The range is dirty again, even if an earlier sync of it failed.
        let around = |lost: &Range<usize>| {
            [lost.start..lost.end.min(range.start), lost.start.max(range.end)..lost.end]
        };
        self.unwritten = self.unwritten.iter().flat_map(around).filter(|lost| !lost.is_empty()).collect();
        true
    }

    fn drop_unwritten(&mut self) -> bool {
        let mut changes = false;
        for range in std::mem::take(&mut self.unwritten) {
            let end = range.end.min(self.bytes.len());
            let lost = &mut self.bytes[range.start.min(end)..end];
            changes |= lost.iter().any(|&byte| byte != 0);
            lost.fill(0);
        }
        for (at, (byte, _)) in self.old.extract_if(.., |_, (_, stays)| *stays) {
            if let Some(held) = self.bytes.get_mut(at) {
                changes |= *held != byte;
                *held = byte;
            }
        }
        changes
    }

    fn truncate(&mut self, length: usize) {
        if length < self.synced {
            let mut cut = self.bytes[length..self.synced].to_vec();
            cut.append(&mut self.cut);
            self.cut = cut;
            self.synced = length;
        }
        self.bytes.truncate(length);
        self.unwritten.retain(|range| range.start < length);
        self.old.retain(|at, _| *at < length);
    }

    fn lose_power(&mut self, manner: Manner, rng: &mut Rng) {
        let written = std::mem::take(&mut self.bytes);
        self.bytes = written[..self.synced].to_vec();
        if !manner.keeps(rng) {
            self.bytes.append(&mut self.cut);
        }
        let longer = written.len().saturating_sub(self.bytes.len()) as u64;
        let length = match manner {
            Manner::Nothing => self.bytes.len(),
            Manner::Everything => written.len().max(self.bytes.len()),
            Manner::Some(_) => self.bytes.len() + usize::try_from(rng.below(longer + 1)).unwrap_or(0),
        };
        self.bytes.resize(length, 0);
        let end = length.min(written.len());
        self.pages(self.synced..end, manner, rng, &written);
        for range in std::mem::take(&mut self.unwritten) {
            let (start, end) = (range.start.min(length), range.end.min(length));
            self.bytes[start..end].fill(0);
        }
        let (mut page, mut is_new) = (usize::MAX, false);
        for (at, (byte, stays)) in std::mem::take(&mut self.old) {
            if std::mem::replace(&mut page, at / PAGE_BYTES) != page {
                is_new = manner.keeps(rng);
            }
            if let Some(held) = self.bytes.get_mut(at).filter(|_| stays || !is_new) {
                *held = byte;
            }
        }
        self.cut.clear();
        self.synced = self.bytes.len();
    }

    /// Keeps some pages of what was written, and makes the others zeros or garbage.
    fn pages(&mut self, range: Range<usize>, manner: Manner, rng: &mut Rng, written: &[u8]) {
        let mut at = range.start;
        while at < range.end {
            let next = ((at / PAGE_BYTES + 1) * PAGE_BYTES).min(range.end);
            if manner.keeps(rng) {
                self.bytes[at..next].copy_from_slice(&written[at..next]);
            } else if rng.once_in(4) {
                self.bytes[at..next].iter_mut().for_each(|byte| *byte = rng.any().to_le_bytes()[0]);
            }
            at = next;
        }
    }
}

impl Storage for SimDisk {
    fn append(&mut self, file: FileName, bytes: &[u8]) -> io::Result<()> {
        let end = self.length(file).unwrap_or(0);
        self.write_out(file, end, bytes, 0)
    }

    fn extend(&mut self, segment: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_out(segment, offset, bytes, self.room)
    }

    fn overwrite(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.open_to_write()?;
        self.write_over(file, offset, bytes)?;
        self.sync(file)
    }

    fn sync(&mut self, file: FileName) -> io::Result<()> {
        if let Err(error) = self.fails(DiskCall::Sync) {
            self.fail_sync(file)?;
            return Err(error);
        }
        self.note(|| Step::Sync(file));
        self.inode(file)?.sync();
        Ok(())
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        self.fails(DiskCall::SyncDirectory)?;
        self.note(|| Step::SyncDirectory);
        self.durable_directory.clone_from(&self.directory);
        self.changes.clear();
        Ok(())
    }

    fn read(&mut self, file: FileName) -> io::Result<Option<Bytes>> {
        self.read_at(file, 0, usize::MAX)
    }

    fn read_at(&mut self, file: FileName, offset: u64, length: usize) -> io::Result<Option<Bytes>> {
        self.fails(DiskCall::Read)?;
        let Some(inode) = self.directory.get(&file).and_then(|at| self.inodes.get(*at)) else {
            return Ok(None);
        };
        let bytes = &inode.bytes;
        let end = offset.saturating_add(length as u64);
        if self.lost.iter().any(|(of, lost)| *of == file && offset < lost.end && lost.start < end) {
            return Err(io::Error::from_raw_os_error(5));
        }
        let from = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
        let to = from.saturating_add(length).min(bytes.len());
        Ok(Some(Bytes::copy_from_slice(&bytes[from..to])))
    }

    fn truncate(&mut self, file: FileName, length: u64) -> io::Result<()> {
        self.open_to_write()?;
        self.fails(DiskCall::Truncate)?;
        self.note(|| Step::Truncate(file, length));
        self.inode(file)?.truncate(usize::try_from(length).unwrap_or(usize::MAX));
        Ok(())
    }

    fn list(&mut self) -> io::Result<Vec<FileName>> {
        Ok(self.directory.keys().copied().collect())
    }

    fn remove(&mut self, file: FileName) -> io::Result<()> {
        self.fails(DiskCall::Remove)?;
        self.note(|| Step::Remove(file));
        if self.directory.contains_key(&file) {
            self.change(Change::Remove(file));
        }
        Ok(())
    }

    fn rename(&mut self, from: FileName, to: FileName) -> io::Result<()> {
        self.fails(DiskCall::Rename)?;
        self.note(|| Step::Rename(from, to));
        if !self.directory.contains_key(&from) {
            return Err(ErrorKind::NotFound.into());
        }
        self.change(Change::Rename(from, to));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: FileName = FileName::Segment(0);

    fn synced(bytes: &[u8]) -> SimDisk {
        let mut disk = SimDisk::default();
        disk.append(FILE, bytes).unwrap();
        disk.sync(FILE).unwrap();
        disk.sync_directory().unwrap();
        disk
    }

    fn content(disk: &mut SimDisk, file: FileName) -> Option<Vec<u8>> {
        disk.read(file).unwrap().map(|bytes| bytes.to_vec())
    }

    /// The distinct results of `look` over many random power losses.
    fn outcomes<T: Ord>(disk: &SimDisk, look: impl Fn(&mut SimDisk) -> T) -> BTreeSet<T> {
        let lose = |seed| {
            let mut disk = disk.clone();
            disk.lose_power(&mut Rng::new(seed));
            look(&mut disk)
        };
        (0..400).map(lose).collect()
    }

    #[test]
    fn power_loss_keeps_what_was_synced_and_only_files_whose_directory_was() {
        let mut disk = synced(b"synced");
        let lost = FileName::Segment(9);
        disk.append(FILE, b" and more").unwrap();
        disk.append(lost, b"no directory entry").unwrap();
        disk.sync(lost).unwrap();
        let starts = outcomes(&disk, |disk| content(disk, FILE).unwrap().starts_with(b"synced"));
        assert_eq!(starts, BTreeSet::from([true]));
        let there = outcomes(&disk, |disk| content(disk, lost));
        assert_eq!(there, BTreeSet::from([None, Some(b"no directory entry".to_vec())]));
        disk.sync_directory().unwrap();
        assert_eq!(outcomes(&disk, |disk| content(disk, lost)).len(), 1);
    }

    #[test]
    fn a_later_page_can_survive_an_earlier_one_and_lost_ones_are_zeros_or_garbage() {
        let mut disk = synced(b"");
        disk.append(FILE, &[7; 3 * PAGE_BYTES]).unwrap();
        let seen = outcomes(&disk, |disk| {
            let bytes = content(disk, FILE).unwrap();
            bytes
                .chunks(PAGE_BYTES)
                .map(|page| page.iter().map(|&byte| byte.min(8)).max())
                .collect::<Vec<_>>()
        });
        assert!(seen.contains(&vec![]) && seen.contains(&vec![Some(7); 3]), "{seen:?}");
        assert!(seen.contains(&vec![Some(0), Some(7), Some(7)]), "{seen:?}");
        assert!(seen.iter().any(|pages| pages.contains(&Some(8))), "{seen:?}");
    }

    #[test]
    fn directory_changes_are_lost_one_by_one_but_never_out_of_order_on_a_name() {
        let mut disk = synced(b"old");
        disk.append(FILE.draft(), b"new").unwrap();
        disk.sync(FILE.draft()).unwrap();
        disk.rename(FILE.draft(), FILE).unwrap();
        disk.append(FileName::Table, b"t").unwrap();
        let names = |disk: &mut SimDisk| (disk.list().unwrap(), content(disk, FILE).unwrap());
        let seen = outcomes(&disk, names);
        for with_table in [false, true] {
            let table = with_table.then_some(FileName::Table);
            for (draft, content) in [(false, "old"), (true, "old"), (false, "new")] {
                let draft = draft.then_some(FILE.draft());
                let files = [Some(FILE), draft, table].into_iter().flatten().collect();
                assert!(seen.contains(&(files, content.into())), "{seen:?}");
            }
        }
        assert_eq!(seen.len(), 6, "{seen:?}");
    }

    #[test]
    fn a_cut_that_was_not_synced_may_be_undone() {
        let mut disk = synced(b"abcdef");
        disk.truncate(FILE, 2).unwrap();
        disk.append(FILE, b"XY").unwrap();
        let seen = outcomes(&disk, |disk| content(disk, FILE).unwrap());
        for text in ["ab", "abcdef", "abXYef", "abXY"] {
            assert!(seen.contains(text.as_bytes()), "{text} is not in {seen:?}");
        }
        disk.sync(FILE).unwrap();
        assert_eq!(outcomes(&disk, |disk| content(disk, FILE)), BTreeSet::from([Some(b"abXY".to_vec())]));
    }

    #[test]
    fn what_a_failed_sync_left_is_read_until_the_power_goes_and_never_written() {
        let mut disk = synced(b"old");
        disk.append(FILE, b"new").unwrap();
        disk.fail_next(DiskCall::Sync, ErrorKind::Other);
        assert!(disk.sync(FILE).is_err());
        disk.sync(FILE).unwrap();
        assert_eq!(content(&mut disk, FILE).unwrap(), b"oldnew");
        assert_eq!(
            outcomes(&disk, |disk| content(disk, FILE).unwrap()),
            BTreeSet::from([b"old\0\0\0".to_vec()])
        );
    }

    #[test]
    fn overwritten_bytes_are_old_or_new_by_the_page_until_they_are_synced() {
        let mut disk = synced(&[1; 2 * PAGE_BYTES]);
        disk.record();
        disk.set_capacity(Some(0));
        disk.overwrite(FILE, 1, &[2; 2 * PAGE_BYTES - 1]).unwrap();
        assert_eq!(disk.steps(), 2);
        let ends = |disk: &mut SimDisk| {
            let bytes = content(disk, FILE).unwrap();
            (bytes[0], bytes[1], bytes[2 * PAGE_BYTES - 1])
        };
        let seen: BTreeSet<_> =
            (0..400).map(|seed| ends(&mut disk.crash_at(1, &mut Rng::new(seed)))).collect();
        assert_eq!(seen, BTreeSet::from([(1, 1, 1), (1, 1, 2), (1, 2, 1), (1, 2, 2)]));
        assert_eq!(outcomes(&disk, ends), BTreeSet::from([(1, 2, 2)]));
        assert!(disk.overwrite(FILE, 2 * PAGE_BYTES as u64, &[3]).is_err());

        disk.fail_next(DiskCall::Sync, ErrorKind::Other);
        assert!(disk.overwrite(FILE, 0, &[3]).is_err());
        disk.sync(FILE).unwrap();
        assert_eq!(outcomes(&disk, ends), BTreeSet::from([(1, 2, 2)]));
        disk.overwrite(FILE, 0, &[3]).unwrap();
        assert_eq!(outcomes(&disk, ends), BTreeSet::from([(3, 2, 2)]));
    }

    #[test]
    fn a_full_disk_takes_what_fits_and_a_failing_call_fails_once() {
        let mut disk = synced(b"four");
        disk.set_capacity(Some(6));
        assert_eq!(disk.append(FILE, b"more").unwrap_err().kind(), ErrorKind::StorageFull);
        assert_eq!(content(&mut disk, FILE).unwrap(), b"fourmo");
        disk.set_capacity(None);
        disk.fail_next(DiskCall::Append, ErrorKind::Other);
        assert!(disk.append(FILE, b"1234").is_err());
        disk.append(FILE, b"56").unwrap();
        assert_eq!(content(&mut disk, FILE).unwrap(), b"fourmo1256");
        assert!(disk.flip(FILE, 0, 1) && !disk.flip(FILE, 99, 1));
        assert_eq!(content(&mut disk, FILE).unwrap(), b"dourmo1256");
    }

    #[test]
    fn a_recorded_run_can_be_cut_off_after_any_step() {
        let mut disk = synced(b"0");
        disk.record();
        for byte in [b"1", b"2", b"3"] {
            disk.append(FILE, byte).unwrap();
            disk.sync(FILE).unwrap();
        }
        assert_eq!(disk.steps(), 6);
        for (steps, text) in [(0, "0"), (2, "01"), (4, "012"), (6, "0123")] {
            let mut crashed = disk.crash_at(steps, &mut Rng::new(1));
            assert_eq!(content(&mut crashed, FILE).unwrap(), text.as_bytes());
        }
        let mut replay = disk.replay();
        while replay.at() < 3 && replay.step() {}
        assert_eq!(replay.disk().length(FILE), Some(3));
    }
}
