//! A data directory on a real disk.
//!
//! One process at a time: the directory is locked for as long as [`Files`] lives, by a lock that
//! the system drops when the process ends, however it ends. Within the process several threads may
//! work on the directory, each through a [`Files`] of its own ([`Files::share`]).

mod list;
mod meter;
mod modes;
mod spare;
mod write_back;

pub(crate) use list::ListFile;

use super::log_thread::{Disk, Gauge, SyncJob};
use super::trash::Trash;
use crate::console::IN_USE;
use crate::limits::SEGMENT_ROOM_BYTES;
use bytes::Bytes;
use gtstore_engine::{FileName, Storage, SyncPlan};
use gtstore_net::platform::Platform;
use gtstore_net::private;
use meter::Meter;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const LOCK_FILE: &str = "lock";
/// The file in which a node keeps the managers' addresses.
pub(crate) const MANAGERS_FILE: &str = "managers";
/// The name prefix of the subdirectories into which [`Files::put_by`] moves a copied node's data.
const COPIED: &str = "copied-";
/// The largest unit of the page cache: a huge page, aligned to its size.
const CACHED_PIECE_BYTES_MAX: u64 = 2 << 20;

/// Rejects a path that is not a directory, because the OS error ("File exists") would mislead. A missing path is fine.
///
/// # Errors
/// A message with the problem and its remedy.
pub fn check_directory(path: &Path) -> Result<(), String> {
    let name = path.display();
    if path.as_os_str().is_empty() {
        return Err("the data directory has an empty name: name one with --data-dir".to_owned());
    }
    match fs::metadata(path) {
        Ok(found) if !found.is_dir() => {
            Err(format!("the data directory {name} is not a directory: name another one with --data-dir"))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Creates a directory and its missing parents durably, so that a power loss cannot remove them along with synced
/// files.
///
/// # Errors
/// It cannot be created or synced.
pub fn make_directory(path: &Path) -> io::Result<()> {
    let above = |path: &Path| match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new(".").to_owned(),
        Some(parent) => parent.to_owned(),
        None => path.to_owned(),
    };
    let missing: Vec<&Path> =
        path.ancestors().take_while(|part| !part.as_os_str().is_empty() && !part.exists()).collect();
    private::directory().recursive(true).create(path)?;
    let synced = missing.iter().copied().map(above).try_for_each(|directory| match File::open(&directory) {
        // A directory that may be written but not read can be synced only with its whole file system.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Platform::current().sync_file_system(&File::open(path)?).map_err(|error| {
                let name = directory.display();
                io::Error::other(format!("{name} cannot be read, and so cannot be synced: {error}"))
            })
        }
        opened => opened?.sync_all(),
    });
    if synced.is_err() {
        // Otherwise the next start would find these directories, and take them for durable.
        for directory in missing {
            let _ = fs::remove_dir(directory);
        }
    }
    synced
}

/// [`Storage`] over a directory.
#[derive(Debug)]
pub struct Files {
    path: PathBuf,
    /// The directory itself, to sync it.
    directory: Arc<File>,
    /// A second handle of the directory, for other threads. The kernel reports a failed write-back once per handle, and
    /// a sync by another thread must not consume the error that the log thread needs to see.
    shared_directory: Arc<File>,
    /// The free-space meter. It is here only during a storage node's startup, from [`keep_reserve`](Self::keep_reserve)
    /// until the log thread takes it.
    meter: Option<Meter>,
    /// Files with unsynced appends, and the file last appended to. A sync must use the handle that wrote, because the
    /// kernel reports a failed write-back to that handle.
    appended: Vec<Appended>,
    trash: Trash,
    /// Keeps other processes out while open. Must be the last field: files are truncated on drop, which has to happen
    /// before the lock is released.
    lock: Arc<File>,
}

/// A file open for appending. Only we write to it, as long as the directory is locked.
#[derive(Debug)]
struct Appended {
    name: FileName,
    file: Arc<File>,
    /// The offset at which the last write ended.
    end: u64,
    /// The file's length, including preallocated space past `end`.
    length: u64,
    /// False once preallocation has failed.
    makes_room: bool,
    /// Whether something was appended that no sync has covered.
    dirty: bool,
}

impl Appended {
    fn open(name: FileName, path: &Path) -> io::Result<Self> {
        let file = private::options().write(true).create(true).truncate(false).open(path)?;
        let length = file.metadata()?.len();
        Ok(Self { name, file: Arc::new(file), end: length, length, makes_room: true, dirty: false })
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.dirty = true;
        self.file.write_all_at(bytes, offset)?;
        self.end = offset + bytes.len() as u64;
        self.length = self.length.max(self.end);
        Ok(())
    }

    /// Preallocates the file up to `length`, best effort. Syncing a file that has grown also waits for the file
    /// system's journal.
    fn make_room(&mut self, length: u64) {
        let more = length.saturating_sub(self.length);
        match Platform::current().preallocate(&self.file, self.length, more) {
            Ok(()) => self.length = length,
            // Unsupported, or the disk is full: release any partial allocation.
            Err(_) => {
                self.makes_room = false;
                let _ = self.file.set_len(self.length);
            }
        }
    }

    fn set_length(&mut self, length: u64) -> io::Result<()> {
        self.file.set_len(length)?;
        (self.end, self.length) = (length, length);
        Ok(())
    }
}

impl Drop for Appended {
    /// Releases unused preallocated space. Only disk usage depends on this.
    fn drop(&mut self) {
        if self.length > self.end {
            let _ = self.file.set_len(self.end);
        }
    }
}

impl Files {
    /// Opens a data directory, making it if need be, locks it, and makes its files private.
    ///
    /// # Errors
    /// A message with the problem and its remedy.
    pub fn open(path: &Path) -> Result<Self, String> {
        check_directory(path)?;
        let failed = |what: &str, error: io::Error| {
            format!("cannot {what} the data directory {}: {error}", path.display())
        };
        make_directory(path).map_err(|error| failed("create", error))?;
        let open = || File::open(path).map(Arc::new).map_err(|error| failed("open", error));
        let (directory, shared_directory) = (open()?, open()?);
        // systemd-tmpfiles spares a locked directory when it removes old files below /tmp.
        let _ = directory.try_lock_shared();
        let lock = private::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join(LOCK_FILE))
            .map_err(|error| failed("write to", error))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(format!(
                    "the data directory {} is {IN_USE}: \
                     stop that one, or give this one a directory of its own with --data-dir",
                    path.display()
                ));
            }
            Err(TryLockError::Error(error)) => return Err(failed("lock", error)),
        }
        modes::restrict(path);
        let (path, appended, trash) = (path.to_owned(), Vec::new(), Trash::default());
        Ok(Self { path, directory, shared_directory, meter: None, appended, trash, lock: Arc::new(lock) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Has the log thread measure the free space, within `quota` bytes if given, and hold a part of the reserve in
    /// spare files.
    pub fn keep_reserve(&mut self, quota: Option<u64>, reserve_bytes: u64) {
        self.meter = Some(Meter::new(&self.path, quota, reserve_bytes));
    }

    /// The same directory for another thread, under the same lock. The two must not write to the
    /// same files.
    #[must_use]
    pub fn share(&self) -> Self {
        Self {
            path: self.path.clone(),
            directory: Arc::clone(&self.shared_directory),
            shared_directory: Arc::clone(&self.shared_directory),
            meter: None,
            appended: Vec::new(),
            trash: Trash::default(),
            lock: Arc::clone(&self.lock),
        }
    }

    /// Evicts all files from the page cache, so that later reads come from the disk. Returns the files whose dirty
    /// pages could not be written; those are evicted too. A segment among them is recorded as a failed sync.
    ///
    /// # Errors
    /// The directory cannot be listed, or a file cannot be opened.
    pub fn forget_cached(&mut self) -> io::Result<Vec<(FileName, io::Error)>> {
        let mut unwritten = Vec::new();
        for file in self.list()? {
            if let Some(open) = self.open_to_read(file)? {
                // Dirty pages cannot be evicted.
                if let Err(error) = open.sync_data() {
                    unwritten.push((file, error));
                    if matches!(file, FileName::Segment(_))
                        && let Err(error) = self.record_failed_sync()
                    {
                        unwritten.push((FileName::SyncFailed, error));
                    }
                }
                forget_cached(&open, 0, 0);
            }
        }
        Ok(unwritten)
    }

    /// Makes the next start doubt all unsynced writes. The kernel will not report the failure again.
    fn record_failed_sync(&mut self) -> io::Result<()> {
        let mark = self.path_of(FileName::SyncFailed);
        self.with_room(|| private::options().write(true).create(true).truncate(true).open(&mark).map(drop))
    }

    /// Moves all data files into a new subdirectory and returns its path.
    ///
    /// # Errors
    /// Any I/O error. Some files may already have been moved.
    pub fn put_by(&mut self) -> io::Result<PathBuf> {
        let mut files = self.list()?;
        files.sort_by_key(moved_last);
        let mut places = (1..).map(|number| self.path.join(format!("{COPIED}{number}")));
        let place = places.find(|place| !place.exists()).unwrap_or_default();
        private::directory().create(&place)?;
        for file in files {
            fs::rename(self.path_of(file), place.join(file.to_text()))?;
        }
        File::open(&place)?.sync_all()?;
        self.directory.sync_all()?;
        Ok(place)
    }

    /// The names of the subdirectories that [`put_by`](Self::put_by) has made and that are still there.
    ///
    /// # Errors
    /// The directory cannot be listed.
    pub fn copies(&self) -> io::Result<Vec<String>> {
        let names =
            fs::read_dir(&self.path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names
            .filter(|name: &io::Result<String>| name.as_ref().map_or(true, |name| name.starts_with(COPIED)))
            .collect()
    }

    /// Opens a file to read from it; `None` if it does not exist.
    ///
    /// # Errors
    /// Any other I/O error.
    pub fn open_to_read(&self, file: FileName) -> io::Result<Option<File>> {
        match File::open(self.path_of(file)) {
            Ok(open) => Ok(Some(open)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Total size of the directory's file system; `None` if it has none.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn total_bytes(&self) -> io::Result<Option<u64>> {
        Ok(meter::file_system(&self.path)?.map(|disk| disk.size))
    }

    /// A number that changes whenever the directory's file system is mounted anew; 0 if the kernel does not show that.
    #[must_use]
    pub fn mount_id(&self) -> u64 {
        Platform::current().mount_id(&self.directory)
    }

    /// Runs a change that adds no data but still needs space on a copy-on-write file system. If the disk is full during
    /// startup, the files that set space aside are deleted one by one and the change is retried.
    fn with_room(&mut self, mut change: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        loop {
            match change() {
                Err(error)
                    if spare::lacks_space(&error)
                        && self.meter.as_mut().is_some_and(Meter::release_for_start) => {}
                outcome => return outcome,
            }
        }
    }

    fn path_of(&self, file: FileName) -> PathBuf {
        self.path.join(file.to_text())
    }

    /// Returns the append handle for a file. Opening a new one closes those that need no sync.
    fn handle(&mut self, name: FileName) -> io::Result<&mut Appended> {
        let at = match self.appended.iter().position(|open| open.name == name) {
            Some(at) => at,
            None => {
                let open = Appended::open(name, &self.path_of(name))?;
                self.appended.retain(|open| open.dirty);
                self.appended.push(open);
                self.appended.len() - 1
            }
        };
        Ok(&mut self.appended[at])
    }

    /// Closes the handle of a file that is about to be removed or replaced.
    fn forget(&mut self, name: FileName) {
        self.appended.retain(|open| open.name != name);
    }
}

/// Sort key for moving files out of a copied directory. After a crash midway, the next start recognises the copy by
/// `identity` and `table`, and moves the rest. With only `identity` left it contacts the manager, which rejects it as
/// long as the original process responds.
fn moved_last(file: &FileName) -> u8 {
    match file {
        FileName::Identity => 2,
        FileName::Table => 1,
        _ => 0,
    }
}

/// Hides the error's kind: a failed sync must never be mistaken for a full disk, which is retried.
fn sync_failed(error: io::Error) -> io::Error {
    io::Error::other(format!("a sync failed: {error}"))
}

/// Evicts a byte range from the page cache, so that the next read comes from the disk. A `length` of 0 means up to the
/// end of the file. The kernel keeps dirty pages and partly covered ones, so the range is widened to whole huge pages.
pub(super) fn forget_cached(file: &File, offset: u64, length: u64) {
    let end = offset.saturating_add(length).checked_next_multiple_of(CACHED_PIECE_BYTES_MAX);
    let offset = offset - offset % CACHED_PIECE_BYTES_MAX;
    let length = if length == 0 { 0 } else { end.map_or(0, |end| end - offset) };
    if let Err(error) = Platform::current().evict_cached(file, offset, NonZeroU64::new(length)) {
        log::debug!("a file cannot be dropped from the page cache: {error}");
    }
}

/// Has the kernel begin to read a range into the page cache, without waiting for it.
pub(super) fn expect(file: &File, offset: u64, length: u64) {
    if let Some(length) = NonZeroU64::new(length)
        && let Err(error) = Platform::current().read_ahead(file, offset, length)
    {
        log::debug!("a file cannot be read ahead: {error}");
    }
}

/// Reads `length` bytes at `offset`, or fewer at the end of the file.
pub(super) fn read(file: &File, offset: u64, length: usize) -> io::Result<Bytes> {
    // No more is allocated than the file has.
    let there = file.metadata()?.len().saturating_sub(offset);
    let mut bytes = vec![0; length.min(usize::try_from(there).unwrap_or(usize::MAX))];
    let mut filled = 0;
    while filled < bytes.len() {
        match file.read_at(&mut bytes[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes.truncate(filled);
    Ok(bytes.into())
}

impl Disk for Files {
    fn sync_job(&mut self, plan: &SyncPlan) -> io::Result<SyncJob> {
        let mut files = Vec::with_capacity(plan.files.len());
        for name in &plan.files {
            let open = self.handle(*name)?;
            open.dirty = false;
            files.push(Arc::clone(&open.file));
        }
        let directory = plan.directory.then(|| Arc::clone(&self.directory));
        Ok(Box::new(move || {
            for file in &files {
                file.sync_data().map_err(sync_failed)?;
            }
            directory.map_or(Ok(()), |directory| directory.sync_all()).map_err(sync_failed)
        }))
    }

    fn take_gauge(&mut self) -> Option<Box<dyn Gauge>> {
        Some(Box::new(self.meter.take()?))
    }
}

impl Storage for Files {
    fn append(&mut self, file: FileName, bytes: &[u8]) -> io::Result<()> {
        let open = self.handle(file)?;
        open.write(open.end, bytes)
    }

    fn extend(&mut self, segment: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let open = self.handle(segment)?;
        let end = offset + bytes.len() as u64;
        if end > open.length && open.makes_room {
            open.make_room(end + SEGMENT_ROOM_BYTES);
        }
        open.write(offset, bytes)
    }

    fn overwrite(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let open = OpenOptions::new().write(true).open(self.path_of(file))?;
        let write = || open.write_all_at(bytes, offset);
        // Do not give up the space that was set aside in order to overwrite a segment. That could use it all up, and
        // recovery can do without this write.
        if matches!(file, FileName::Segment(_)) { write() } else { self.with_room(write) }?;
        open.sync_data().map_err(sync_failed)
    }

    fn sync(&mut self, file: FileName) -> io::Result<()> {
        let open = self.handle(file)?;
        open.file.sync_data().map_err(sync_failed)?;
        open.dirty = false;
        Ok(())
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        self.directory.sync_all().map_err(sync_failed)
    }

    fn read(&mut self, file: FileName) -> io::Result<Option<Bytes>> {
        match fs::read(self.path_of(file)) {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn read_at(&mut self, file: FileName, offset: u64, length: usize) -> io::Result<Option<Bytes>> {
        let Some(open) = self.open_to_read(file)? else { return Ok(None) };
        read(&open, offset, length).map(Some)
    }

    fn truncate(&mut self, file: FileName, length: u64) -> io::Result<()> {
        if let Some(open) = self.appended.iter_mut().find(|open| open.name == file) {
            return open.set_length(length);
        }
        match OpenOptions::new().write(true).open(self.path_of(file)) {
            Ok(open) => self.with_room(|| open.set_len(length)),
            // The file was never created.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn list(&mut self) -> io::Result<Vec<FileName>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            files.extend(entry?.file_name().to_str().and_then(FileName::from_text));
        }
        files.sort_unstable();
        Ok(files)
    }

    fn remove(&mut self, file: FileName) -> io::Result<()> {
        self.forget(file);
        match self.trash.remove(&self.path_of(file)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn rename(&mut self, from: FileName, to: FileName) -> io::Result<()> {
        self.forget(from);
        self.forget(to);
        let (from, to) = (self.path_of(from), self.path_of(to));
        self.with_room(|| fs::rename(&from, &to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_engine::replace;
    use std::os::unix::fs::PermissionsExt;

    const PAGE: usize = 4096;

    /// Reports that the current test is skipped, and why, and records that for CI.
    fn tell_left_out(why: &str) {
        let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.ci/left-out");
        let _ =
            std::process::Command::new(record).args([std::thread::current().name().unwrap(), why]).status();
    }

    #[test]
    fn what_is_appended_is_read_back_and_listed_after_a_restart() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("made/on/demand");
        let mut files = Files::open(&path).unwrap();
        files.append(FileName::Segment(0), b"one").unwrap();
        files.append(FileName::Table, b"table").unwrap();
        files.append(FileName::Segment(0), b"two").unwrap();
        files.sync(FileName::Segment(0)).unwrap();
        files.sync_directory().unwrap();
        drop(files);
        fs::write(path.join("stranger"), b"left alone").unwrap();
        let mut files = Files::open(&path).unwrap();
        assert_eq!(files.list().unwrap(), [FileName::Segment(0), FileName::Table]);
        assert_eq!(files.read(FileName::Segment(0)).unwrap().unwrap(), "onetwo");
        assert_eq!(files.read(FileName::Identity).unwrap(), None);
        files.remove(FileName::Table).unwrap();
        files.remove(FileName::Table).unwrap();
        assert_eq!(files.list().unwrap(), [FileName::Segment(0)]);
    }

    #[test]
    fn a_segment_has_room_to_grow_which_is_given_back_when_it_is_let_go() {
        let temp = tempfile::tempdir().unwrap();
        let scratch = File::create(temp.path().join("scratch")).unwrap();
        if let Err(error) = Platform::current().preallocate(&scratch, 0, 1) {
            return tell_left_out(&format!("this file system makes no room: {error}"));
        }
        let mut files = Files::open(temp.path()).unwrap();
        let segment = FileName::Segment(0);
        let path = files.path_of(segment);
        let length = || fs::metadata(&path).unwrap().len();
        files.extend(segment, 0, b"one").unwrap();
        assert_eq!(length(), 3 + SEGMENT_ROOM_BYTES);
        files.extend(segment, 3, b"two").unwrap();
        assert_eq!(length(), 3 + SEGMENT_ROOM_BYTES, "the file has grown again at once");
        assert!(fs::read(&path).unwrap()[6..].iter().all(|&byte| byte == 0));
        files.extend(segment, 6, &vec![b'x'; SEGMENT_ROOM_BYTES as usize]).unwrap();
        assert!(length() > 6 + SEGMENT_ROOM_BYTES);
        files.truncate(segment, 5).unwrap();
        files.extend(segment, 5, b"w two").unwrap();
        drop(files);
        assert_eq!(fs::read(&path).unwrap(), b"onetww two");
    }

    #[test]
    fn a_segment_goes_on_where_its_records_end_whatever_room_an_earlier_life_has_left() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = Files::open(temp.path()).unwrap();
        let segment = FileName::Segment(0);
        fs::write(files.path_of(segment), b"one\0\0\0\0\0\0\0\0").unwrap();
        files.extend(segment, 3, b"two").unwrap();
        assert!(files.read(segment).unwrap().unwrap().starts_with(b"onetwo"));
        drop(files);
        let mut files = Files::open(temp.path()).unwrap();
        assert_eq!(files.read(segment).unwrap().unwrap(), "onetwo");
    }

    #[test]
    fn a_file_replaced_while_it_was_open_is_appended_to_under_its_own_name() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = Files::open(temp.path()).unwrap();
        files.append(FileName::Identity, b"old").unwrap();
        replace(&mut files, FileName::Identity, b"new").unwrap();
        files.append(FileName::IdentityDraft, b"draft").unwrap();
        files.append(FileName::Identity, b"er").unwrap();
        assert_eq!(files.read(FileName::Identity).unwrap().unwrap(), "newer");
        assert_eq!(files.read(FileName::IdentityDraft).unwrap().unwrap(), "draft");
    }

    #[test]
    fn bytes_are_overwritten_where_they_are_also_in_a_file_that_is_appended_to() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = Files::open(temp.path()).unwrap();
        files.append(FileName::Segment(0), b"one two").unwrap();
        files.overwrite(FileName::Segment(0), 1, b"NE").unwrap();
        files.append(FileName::Segment(0), b" three").unwrap();
        assert_eq!(files.read(FileName::Segment(0)).unwrap().unwrap(), "oNE two three");
        assert!(files.overwrite(FileName::Identity, 0, b"x").is_err(), "it makes no file");
    }

    #[test]
    fn a_sync_goes_through_the_handles_that_wrote_also_beside_further_writes() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = Files::open(temp.path()).unwrap();
        let (old, new) = (FileName::Segment(0), FileName::Segment(9));
        files.append(old, b"one").unwrap();
        files.append(new, b"two").unwrap();
        assert_eq!(files.appended.len(), 2, "a file was closed before it was synced");
        let wrote: Vec<_> = files.appended.iter().map(|open| Arc::clone(&open.file)).collect();
        let plan = SyncPlan { ticket: Default::default(), files: vec![old, new], directory: true };
        let job = files.sync_job(&plan).unwrap();
        // Each file has three references: in this test, in the list of appended files, and in the job.
        assert!(wrote.iter().all(|file| Arc::strong_count(file) == 3));
        files.append(new, b"three").unwrap();
        std::thread::spawn(job).join().unwrap().unwrap();
        files.append(FileName::Segment(18), b"four").unwrap();
        let names: Vec<_> = files.appended.iter().map(|open| open.name).collect();
        assert_eq!(names, [new, FileName::Segment(18)], "what was synced is let go, what was not is kept");
        files.truncate(FileName::Segment(27), 0).unwrap();
    }

    #[test]
    fn a_directory_that_is_put_by_keeps_to_the_last_what_says_whose_copy_it_is() {
        let mut files = [FileName::Table, FileName::Segment(7), FileName::Identity, FileName::Lives];
        files.sort_by_key(moved_last);
        assert_eq!(files[2..], [FileName::Table, FileName::Identity]);
    }

    #[test]
    fn no_part_of_a_stretch_that_is_to_be_read_from_the_disk_stays_in_memory() {
        // Next to the test binary, because the system's temporary directory may be in memory.
        let program = std::env::current_exe().unwrap();
        let temp = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
        let path = temp.path().join("file");
        fs::write(&path, vec![1; 5 * PAGE]).unwrap();
        let file = File::open(&path).unwrap();
        file.sync_data().unwrap();
        // A read that must not wait is no probe, because it starts a disk read and succeeds if that finishes first.
        let bytes_from_disk = || Platform::current().thread_disk_read_bytes();
        let is_cached_after = |offset, length, looked_at| {
            fs::read(&path).unwrap();
            forget_cached(&file, offset, length);
            let before = bytes_from_disk();
            file.read_exact_at(&mut [0], looked_at).unwrap();
            bytes_from_disk() == before
        };
        if is_cached_after(0, 0, 0) {
            return tell_left_out("this file system has files in memory alone, or its reads are not counted");
        }
        for end in [100, 3 * PAGE as u64 + 99] {
            assert!(!is_cached_after(100, 3 * PAGE as u64, end), "byte {end}");
        }
    }

    #[test]
    fn a_directory_serves_one_process_at_a_time_and_is_private() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("node");
        let files = Files::open(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
        let error = Files::open(&path).unwrap_err();
        assert!(error.contains("in use by another process"), "{error}");
        assert!(File::open(&path).unwrap().try_lock().is_err(), "systemd-tmpfiles would clean it");
        drop(files);
        Files::open(&path).unwrap();
    }

    #[test]
    fn a_directory_that_cannot_be_made_is_an_error_that_names_it() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("file");
        fs::write(&path, b"").unwrap();
        let error = Files::open(&path.join("below")).unwrap_err();
        assert!(error.contains("file/below"), "{error}");
        let error = Files::open(&path).unwrap_err();
        assert!(error.contains("file is not a directory"), "{error}");
    }
}
