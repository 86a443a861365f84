//! Tells one mount of a file system from the next.
//!
//! A file system that has failed takes no record of that, and loses its unsynced data when it is unmounted. The kernel
//! makes a directory in sysfs for each mounted file system, and does not reuse its inode number. Bind mounts share that
//! directory, so the restart of a container does not change the number.

use rustix::fs::{major, minor};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The file systems that name their directory in sysfs after their block device.
const KINDS: [&str; 3] = ["ext4", "xfs", "f2fs"];

/// The id of the present mount of the file system on `device`, or 0 if the sysfs at `sys` has none.
pub(super) fn id(sys: &Path, device: u64) -> u64 {
    let number = format!("{}:{}", major(device), minor(device));
    let places = match fs::read_link(sys.join("dev/block").join(&number)) {
        Ok(link) => {
            let name = link.file_name().unwrap_or_default();
            KINDS.iter().map(|kind| sys.join("fs").join(kind).join(name)).collect()
        }
        // NFS and FUSE have no block device, and register one for their write-back.
        Err(_) => vec![sys.join("class/bdi").join(number)],
    };
    places.iter().find_map(|place| fs::metadata(place).ok()).map_or(0, |found| found.ino())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::makedev;

    #[test]
    fn the_id_stays_until_the_file_system_is_mounted_anew() {
        let temp = tempfile::tempdir().unwrap();
        let sys = temp.path();
        fs::create_dir_all(sys.join("dev/block")).unwrap();
        std::os::unix::fs::symlink("../../devices/sda/sda1", sys.join("dev/block/8:1")).unwrap();
        for (device, place) in [(makedev(8, 1), "fs/xfs/sda1"), (makedev(0, 53), "class/bdi/0:53")] {
            assert_eq!(id(sys, device), 0);
            let mount = || {
                fs::create_dir_all(sys.join(place)).unwrap();
                id(sys, device)
            };
            let first = mount();
            assert!(first != 0 && first == mount());
            // Simulate the unmount by a rename. If the directory were removed, the next one could reuse its inode
            // number, which never happens in sysfs.
            fs::rename(sys.join(place), sys.join(place).with_extension("unmounted")).unwrap();
            assert_ne!(mount(), first);
        }
    }
}
