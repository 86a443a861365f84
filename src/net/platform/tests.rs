//! Each fallback, and on Linux the call that it stands in for.

use super::*;
use rustix::process::{Pid, getpriority_process};
use socket2::{Domain, Type};
use std::fs::File;
use std::io::Write;
use std::num::NonZeroU64;
use std::process::{Command, Stdio};

/// The Rust runtime ignores this signal in every program.
const SIGPIPE: i32 = 13;

fn file_with(text: &str) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

/// The nice value of a new thread after it has asked for the lowest priority.
fn nice_after_lowering(platform: Platform) -> i32 {
    let lower = move || {
        platform.lower_thread_priority(40).unwrap();
        getpriority_process(None).unwrap()
    };
    std::thread::spawn(lower).join().unwrap()
}

#[test]
fn no_fallback_claims_work_on_a_file_that_it_has_not_done() {
    let (platform, file) = (Platform::Portable, file_with("text"));
    for outcome in [
        platform.sync_file_system(&file),
        platform.preallocate(&file, 0, 4096),
        platform.evict_cached(&file, 0, None),
        platform.read_ahead(&file, 0, NonZeroU64::MIN),
        platform.read_cached(&file, 0, &mut [0; 4]).map(drop),
    ] {
        assert_eq!(outcome.unwrap_err().kind(), ErrorKind::Unsupported);
    }
    assert_eq!(file.metadata().unwrap().len(), 4);
}

#[test]
fn the_fallbacks_know_nothing_that_only_linux_shows() {
    let platform = Platform::Portable;
    assert_eq!((platform.boot_id(), platform.memory_limit().bytes()), (None, None));
    assert_eq!((platform.resident_bytes(), platform.anonymous_bytes()), (0, 0));
    assert_eq!((platform.mount_id(&file_with("")), platform.thread_disk_read_bytes()), (0, 0));
    assert!(!platform.ignores(SIGPIPE));
}

#[test]
fn a_boot_id_that_is_hidden_or_zero_is_unknown() {
    assert_eq!(boot_id_in("00000000-0000-0001-0000-00000000002a\n"), Some(42));
    for text in ["", "hidden", "00000000-0000-0000-0000-000000000000"] {
        assert_eq!(boot_id_in(text), None, "{text}");
    }
}

#[test]
fn the_fallback_takes_a_path_as_a_socket_but_refuses_an_abstract_name() {
    let address = |name: &str| Platform::Portable.unix_address(name.as_ref());
    assert_eq!(address("/run/notify").unwrap().as_pathname(), Some(Path::new("/run/notify")));
    assert_eq!(address("@notify").unwrap_err().kind(), ErrorKind::Unsupported);
}

#[test]
fn the_fallback_leaves_the_priority_alone() {
    assert_eq!(nice_after_lowering(Platform::Portable), getpriority_process(None).unwrap());
}

#[test]
fn the_fallbacks_count_descriptors_and_see_a_process_end() {
    let platform = Platform::Portable;
    let files: Vec<File> = (0..20).map(|_| file_with("")).collect();
    assert!(platform.open_descriptors() > files.len() as u64);
    let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let pid = Pid::from_child(&child);
    assert!(platform.runs_as(pid, "cat"));
    // This closes the child's input, which ends it.
    child.wait().unwrap();
    assert!(!platform.runs_as(pid, "cat"));
}

#[test]
fn the_names_of_host_and_kernel_are_those_of_uname() {
    let uname = |flag| String::from_utf8(Command::new("uname").arg(flag).output().unwrap().stdout).unwrap();
    assert_eq!(host_name(), uname("-n").trim());
    assert_eq!(kernel_release(), uname("-r").trim());
}

#[test]
#[cfg(target_os = "linux")]
fn linux_shows_and_does_what_the_fallbacks_do_not() {
    let platform = Platform::Linux;
    assert!(platform.boot_id().is_some_and(|id| Some(id) == platform.boot_id()));
    assert!(platform.memory_limit().bytes().unwrap() > 1 << 20);
    assert!(platform.resident_bytes() > 0 && platform.anonymous_bytes() > 0);
    assert!(platform.ignores(SIGPIPE));
    assert!(!platform.runs_as(rustix::process::getpid(), "another-program"));
    assert!(platform.unix_address("@notify".as_ref()).unwrap().as_pathname().is_none());

    let before = getpriority_process(None).unwrap();
    assert_eq!(nice_after_lowering(platform), 19);
    assert_eq!(getpriority_process(None).unwrap(), before, "another thread has lost its priority");
}

#[test]
#[cfg(target_os = "linux")]
fn only_linux_limits_what_a_socket_sends() {
    let limit = Duration::from_secs(3);
    for (platform, expected) in [(Platform::Linux, (Some(limit), 4096)), (Platform::Portable, (None, 0))] {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        platform.limit_sending(&socket, limit, Some(4096)).unwrap();
        assert_eq!((socket.tcp_user_timeout().unwrap(), socket.tcp_notsent_lowat().unwrap()), expected);
    }
}
