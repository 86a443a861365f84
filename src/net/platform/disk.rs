//! Linux's calls on files. Each fallback fails with [`ErrorKind::Unsupported`](io::ErrorKind::Unsupported), as a Linux
//! file system without that feature does, so the caller decides whether it can do without.

use super::{Platform, needs_linux};
use rustix::io::Errno;
use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::os::unix::fs::MetadataExt;

impl Platform {
    /// Makes everything on the file system of `file` durable.
    ///
    /// # Errors
    /// Any I/O error. The fallback always fails, because the portable `sync` may return before the data is written.
    pub fn sync_file_system(self, file: &File) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => Ok(rustix::fs::syncfs(file)?),
            Self::Portable => Err(needs_linux("syncing a whole file system")),
        }
    }

    /// Allocates disk space for `length` bytes at `offset`, and extends the file if they lie past its end.
    ///
    /// # Errors
    /// The disk is full, or the file system cannot preallocate. The fallback always fails, because macOS' call counts
    /// from the end of the allocated space and cannot be given a range.
    pub fn preallocate(self, file: &File, offset: u64, length: u64) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => {
                Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), offset, length)?)
            }
            Self::Portable => Err(needs_linux("preallocation")),
        }
    }

    /// Evicts the clean pages of a range from the page cache. A `length` of `None` means up to the end of the file.
    ///
    /// # Errors
    /// The file does not support that. The fallback always fails.
    pub fn evict_cached(self, file: &File, offset: u64, length: Option<NonZeroU64>) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => Ok(rustix::fs::fadvise(file, offset, length, rustix::fs::Advice::DontNeed)?),
            Self::Portable => Err(needs_linux("eviction from the page cache")),
        }
    }

    /// Has the kernel begin to read a range into the page cache, without waiting for it.
    ///
    /// # Errors
    /// The file does not support that. The fallback always fails.
    pub fn read_ahead(self, file: &File, offset: u64, length: NonZeroU64) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => Ok(rustix::fs::fadvise(file, offset, Some(length), rustix::fs::Advice::WillNeed)?),
            Self::Portable => Err(needs_linux("reading ahead")),
        }
    }

    /// Reads from the page cache alone, so it never waits for the disk. Returns the number of bytes read.
    ///
    /// # Errors
    /// `WouldBlock` if the bytes are not cached. `Unsupported` if the file system cannot read without waiting, and
    /// always on the fallback.
    #[inline]
    pub fn read_cached(self, file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => {
                let flags = rustix::io::ReadWriteFlags::NOWAIT;
                match rustix::io::preadv2(file, &mut [IoSliceMut::new(buffer)], offset, flags) {
                    Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => {
                        Err(io::ErrorKind::Unsupported.into())
                    }
                    read => Ok(read?),
                }
            }
            Self::Portable => Err(needs_linux("reading without waiting")),
        }
    }

    /// A number that changes whenever the file system of `file` is mounted anew; 0 if the kernel does not show that.
    /// The fallback's 0 hides no loss, because there every start counts as the first after a reboot.
    #[must_use]
    pub fn mount_id(self, file: &File) -> u64 {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => file.metadata().map_or(0, |found| super::mount::id("/sys".as_ref(), found.dev())),
            Self::Portable => 0,
        }
    }
}
