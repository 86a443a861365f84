//! A file system of a test's own. Without root, or the tools to make it, the test is skipped.

use crate::common::tell_left_out;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// The size of an image: enough for btrfs. The file is sparse.
const IMAGE_BYTES: u64 = 512 << 20;
/// The size of a device that can fail.
const DEVICE_BYTES: u64 = 32 << 20;

/// Unmounted when it is dropped. Declare it before what uses it.
pub struct SmallDisk {
    dir: TempDir,
}

/// An ext4 on a device whose writes can fail. It has no journal, whose failure would make it read-only.
pub struct FailingDisk {
    pub mounted: SmallDisk,
    /// The file system that holds the device's image.
    pool: SmallDisk,
}

impl FailingDisk {
    pub fn new() -> Option<Self> {
        let (pool, dir) = (SmallDisk::tmpfs(DEVICE_BYTES)?, tempfile::tempdir().unwrap());
        let image = pool.dir.path().join("image");
        File::create(&image).unwrap().set_len(DEVICE_BYTES).unwrap();
        run(&["mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal"], &image)?;
        run(&["mount", "-o", "loop,errors=continue", image.to_str().unwrap()], dir.path())?;
        Some(Self { mounted: SmallDisk { dir }, pool })
    }

    /// Fails all writes during `action`, by giving the image's blocks to another file. The device then has its earlier
    /// contents again.
    pub fn fail_during(&self, action: impl FnOnce()) {
        let path = self.pool.dir.path().join("image");
        let contents = fs::read(&path).unwrap();
        let mut image = File::create(&path).unwrap();
        image.set_len(DEVICE_BYTES).unwrap();
        self.pool.fill();
        action();
        self.pool.unload();
        image.write_all(&contents).unwrap();
    }
}

/// An ext4 with a journal, which can lose power.
pub struct PoweredDisk {
    pub mounted: SmallDisk,
}

impl PoweredDisk {
    pub fn new() -> Option<Self> {
        let disk = Self { mounted: SmallDisk { dir: tempfile::tempdir().unwrap() } };
        File::create(disk.image()).unwrap().set_len(IMAGE_BYTES).unwrap();
        run(&["mkfs.ext4", "-q"], &disk.image())?;
        disk.mount().map(|()| disk)
    }

    /// The image lies under the mount point, so that it is removed with it.
    fn image(&self) -> PathBuf {
        self.mounted.dir.path().join("image")
    }

    fn mount(&self) -> Option<()> {
        run(&["mount", "-o", "loop", self.image().to_str().unwrap()], self.mounted.dir.path())
    }

    /// Discards all that has not reached the device, and mounts it again. No process may have a file open on it.
    pub fn cut_power(&self) {
        // This is EXT4_IOC_SHUTDOWN without a flush of the journal. Rust needs unsafe code for that call.
        let stop = "import fcntl, os, struct, sys\n\
                    fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";
        let path = self.mounted.dir.path();
        assert!(Command::new("python3").args(["-c", stop]).arg(path).status().unwrap().success());
        assert!(Command::new("umount").arg(path).status().unwrap().success());
        self.mount().unwrap();
    }
}

/// Runs a command with a path as its last word. None, and a line that says so, if it fails.
fn run(words: &[&str], path: &Path) -> Option<()> {
    let why = match Command::new(words[0]).args(&words[1..]).arg(path).output() {
        Ok(output) if output.status.success() => return Some(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    tell_left_out(&format!("{}: {why}", words.join(" ")));
    None
}

impl SmallDisk {
    /// A tmpfs. With 0 bytes it has no size.
    pub fn tmpfs(bytes: u64) -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        run(&["mount", "-t", "tmpfs", "-o", &format!("size={bytes},mode=700"), "tmpfs"], dir.path())?;
        Some(Self { dir })
    }

    /// A btrfs with a quota, which `statvfs` does not show.
    pub fn btrfs_with_quota(bytes: u64) -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        let image = dir.path().join("image");
        File::create(&image).unwrap().set_len(IMAGE_BYTES).unwrap();
        run(&["mkfs.btrfs", "--quiet"], &image)?;
        run(&["mount", "-o", "loop", image.to_str().unwrap()], dir.path())?;
        let disk = Self { dir };
        run(&["btrfs", "quota", "enable"], disk.dir.path())?;
        run(&["btrfs", "quota", "rescan", "--wait-norescan"], disk.dir.path())?;
        run(&["btrfs", "qgroup", "limit", &bytes.to_string()], disk.dir.path())?;
        Some(disk)
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub fn node_dir(&self) -> PathBuf {
        self.dir.path().join("node")
    }

    fn ballast(&self) -> PathBuf {
        self.dir.path().join("ballast")
    }

    /// Makes another program's file of this size.
    pub fn load(&self, bytes: u64) {
        fs::write(self.ballast(), vec![1; usize::try_from(bytes).unwrap()]).unwrap();
    }

    /// Grows that file until nothing is left.
    pub fn fill(&self) {
        let mut ballast = OpenOptions::new().create(true).append(true).open(self.ballast()).unwrap();
        for bytes in [1 << 20, 4096, 1] {
            let filling = vec![1; bytes];
            while ballast.write_all(&filling).is_ok() {}
        }
    }

    /// Shrinks that file.
    pub fn give_back(&self, bytes: u64) {
        let ballast = OpenOptions::new().write(true).open(self.ballast()).unwrap();
        ballast.set_len(ballast.metadata().unwrap().len() - bytes).unwrap();
    }

    pub fn unload(&self) {
        fs::remove_file(self.ballast()).unwrap();
    }

    pub fn free_bytes(&self) -> u64 {
        let found = rustix::fs::statvfs(self.dir.path()).unwrap();
        found.f_bavail * found.f_frsize
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let unmount = |flags: &[&str], dir: &Path| Command::new("umount").args(flags).arg(dir).status();
        // Lazily only if a failed test has left something open.
        if !unmount(&[], self.dir.path()).is_ok_and(|status| status.success()) {
            let _ = unmount(&["-l"], self.dir.path());
        }
    }
}
