//! A command under `gtstore lock`, and its caller, fare as they do without the lock.

use super::super::{Dev, GTSTORE, code, is_running, job, text};
use crate::common::{PATIENCE, tell_left_out, wait_out, wait_until};
use rustix::process::{Pid, Signal, kill_process_group};
use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

/// Prints the name of each signal that it gets.
const LISTENER: &str = "for name in TERM HUP ALRM 40 USR2; do trap \"echo $name\" $name; done
                        echo $$; while :; do sleep 0.02; done";

/// A job that runs under the lock, and has printed its id.
struct Job {
    child: Child,
    lines: Receiver<String>,
    command: u64,
}

impl Job {
    fn start(dev: &Dev, words: &[&str]) -> Self {
        // The tests may run under nohup, and a shell cannot trap a signal that it inherits as ignored.
        let mut env = Command::new("env");
        env.process_group(0).args(["--default-signal=HUP", GTSTORE]).args(locked(dev).get_args());
        let mut child = env.args(words).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (output, (printed, lines)) = (BufReader::new(child.stdout.take().unwrap()), mpsc::channel());
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| printed.send(line))
        });
        let command = lines.recv_timeout(PATIENCE).unwrap().parse().unwrap();
        Self { child, lines, command }
    }

    fn id(&self) -> u64 {
        self.child.id().into()
    }

    /// Signals are passed on in their order, so a repeat of the first would come before the second.
    #[track_caller]
    fn gets_once(&mut self, signal: &str, targets: &str) {
        for (signal, targets) in [(signal, targets), ("USR2", &self.id().to_string())] {
            send(signal, targets);
            assert_eq!(self.lines.recv_timeout(PATIENCE).as_deref(), Ok(signal), "sent to {targets}");
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn locked(dev: &Dev) -> Command {
    let mut command = job();
    command.args(["-m", dev.manager(), "-k", "s", "lock", "job", "--"]);
    command
}

/// Runs a script in bash, whose arguments put a command under the lock, or are none.
fn with_and_without(dev: &Dev, script: &str) -> [String; 2] {
    [&[GTSTORE, "-m", dev.manager(), "-k", "s", "lock", "job", "--"][..], &[]].map(|prefix| {
        let output =
            Command::new("setsid").args(["-w", "bash", "-c", script, "-"]).args(prefix).output().unwrap();
        assert_eq!(code(&output), 0, "{output:?}");
        text(&output.stdout)
    })
}

fn send(signal: &str, targets: &str) {
    Command::new("bash")
        .args(["-c", &format!("kill -{signal} -- {targets}")])
        .stderr(Stdio::null())
        .status()
        .unwrap();
}

/// The fields of a process's `stat` from its state on.
fn stat(pid: u64) -> Vec<String> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().unwrap().split_whitespace().map(str::to_owned).collect()
}

/// A process and all below it, parents first.
fn family(pid: u64) -> Vec<u64> {
    let all = std::fs::read_dir("/proc")
        .unwrap()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let children: Vec<u64> = all.filter(|&other| stat(other).get(1) == Some(&pid.to_string())).collect();
    [pid].into_iter().chain(children.into_iter().flat_map(family)).collect()
}

fn listed(pids: impl Iterator<Item = u64>) -> String {
    pids.map(|pid| format!("{pid} ")).collect()
}

#[test]
fn a_signal_arrives_once_whichever_processes_it_is_sent_to() {
    let dev = Dev::strong();
    let mut job = Job::start(&dev, &["sh", "-c", LISTENER]);
    let id = job.id();
    let is_gtstore =
        |pid: &u64| std::fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|path| path == *GTSTORE);
    for signal in ["TERM", "HUP", "ALRM", "40"] {
        job.gets_once(signal, &id.to_string());
        job.gets_once(signal, &format!("-{id}"));
        job.gets_once(signal, &listed(family(id).into_iter()));
        job.gets_once(signal, &listed(family(id).into_iter().rev()));
        job.gets_once(signal, &listed(family(id).into_iter().filter(is_gtstore)));
    }
}

#[test]
fn a_command_that_leaves_the_group_still_gets_its_signals_once() {
    let dev = Dev::strong();
    let mut job = Job::start(&dev, &["setsid", "sh", "-c", LISTENER]);
    let id = job.id();
    job.gets_once("TERM", &format!("-{id}"));
    job.gets_once("TERM", &listed(family(id).into_iter()));
}

#[test]
fn gtstore_and_the_command_stop_and_continue_together() {
    let dev = Dev::strong();
    let mut job = Job::start(&dev, &["sh", "-c", "echo $$; exec sleep 600"]);
    let both = [job.id(), job.command];
    let are_stopped = |expected: bool| {
        wait_until("both follow", || both.iter().all(|&pid| (stat(pid)[0] == "T") == expected).then_some(()));
    };
    for target in [job.id().to_string(), format!("-{}", job.id()), job.command.to_string()] {
        for signal in ["TSTP", "STOP"] {
            eprintln!("{signal} and CONT to {target}, where {both:?} are gtstore and the command");
            send(signal, &target);
            are_stopped(true);
            send("CONT", &target);
            are_stopped(false);
        }
    }
    send("STOP", &job.command.to_string());
    are_stopped(true);
    send("KILL", &job.command.to_string());
    assert_eq!(wait_until("it ends", || job.child.try_wait().unwrap()).signal(), Some(9));
}

/// After each SIGCONT the supervisor starts a new witness, and the next stop meets that at every stage.
#[test]
fn a_stop_of_the_group_holds_however_soon_it_follows_a_continue() {
    let dev = Dev::strong();
    let job = Job::start(&dev, &["sh", "-c", "echo $$; exec sleep 600"]);
    let group = Pid::from_child(&job.child);
    for pause_us in (0..2000).step_by(40) {
        kill_process_group(group, Signal::CONT).unwrap();
        wait_out(Duration::from_micros(pause_us));
        kill_process_group(group, Signal::STOP).unwrap();
        wait_until("both stop", || {
            [job.id(), job.command].iter().all(|&pid| stat(pid)[0] == "T").then_some(())
        });
    }
}

#[test]
fn gtstore_dies_of_the_signal_that_has_ended_the_command() {
    let dev = Dev::strong();
    for signal in [15, 13, 11, 40] {
        let status =
            locked(&dev).args(["sh", "-c", &format!("ulimit -c 0; kill -{signal} $$")]).status().unwrap();
        assert_eq!((status.signal(), status.core_dumped()), (Some(signal), false));
        dev.ends("-k s get job", 3, "not found");
    }
    assert_eq!(locked(&dev).args(["sh", "-c", "exit 143"]).status().unwrap().code(), Some(143));
}

#[test]
fn a_signal_ends_the_wait_for_the_lock() {
    let dev = Dev::strong();
    dev.in_strong("put job taken");
    let mut child = locked(&dev).arg("true").spawn().unwrap();
    let all = wait_until("the holder runs", || Some(family(child.id().into())).filter(|all| all.len() == 2));
    send("TERM", &child.id().to_string());
    assert_eq!(child.wait().unwrap().signal(), Some(15));
    wait_until("nothing is left", || (!is_running(all[1])).then_some(()));
}

#[test]
fn a_holder_whose_supervisor_has_died_already_does_not_wait_for_the_lock() {
    let mut holder = job();
    holder.arg0("gtstore-lock-holder").args(["lock", "job", "--", "true"]).env("GTSTORE_LOCK_PIPES", "1,0,0");
    let output = holder.output().unwrap();
    assert!(code(&output) == 1 && text(&output.stderr).contains("has died"), "{output:?}");
}

#[test]
fn killing_the_whole_group_ends_the_descendants_outside_it() {
    let dev = Dev::strong();
    let job = Job::start(&dev, &["sh", "-c", "setsid sh -c 'echo $$; exec sleep 600' & wait"]);
    send("KILL", &format!("-{}", job.id()));
    wait_until("it is ended", || (!is_running(job.command)).then_some(()));
}

#[test]
fn the_command_inherits_signal_settings_descriptors_and_environment() {
    let script = r#"
        set -- env --ignore-signal=HUP,INT,CHLD --block-signal=USR1,TERM,RTMIN+3 $'ODD=\xff' "$@"
        "$@" grep -E 'Sig(Blk|Ign)' /proc/self/status | sed -E 's/(SigIgn:.{8})../\1/'
        "$@" ls /proc/self/fd 7</dev/null 3< <(:)
        "$@" env | grep -av ^GTSTORE_FENCE= | sort | od -c"#;
    // The digits that `sed` removes have the two signals that the C library keeps for itself.
    let [with, without] = with_and_without(&Dev::strong(), script);
    assert_eq!(with, without);
}

#[test]
fn any_arguments_reach_the_command_and_only_the_command() {
    let dev = Dev::strong();
    let words =
        [&b"printf"[..], b"[%s]", b"a\xff", b"", b"--", b"--help", b"-k", b"-5"].map(OsStr::from_bytes);
    assert_eq!(locked(&dev).args(words).output().unwrap().stdout, b"[a\xff][][--][--help][-k][-5]");
    let output = job().args([&b"lock"[..], b"\xff", b"--", b"true"].map(OsStr::from_bytes)).output().unwrap();
    assert!(code(&output) == 2 && text(&output.stderr).contains("not UTF-8"), "{output:?}");
}

#[test]
fn a_pipe_ends_when_the_command_closes_it() {
    let dev = Dev::strong();
    let mut command = locked(&dev);
    command.args(["sh", "-c", "exec >&-; read line"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut output = child.stdout.take().unwrap();
    let reader = std::thread::spawn(move || output.read_to_end(&mut Vec::new()).unwrap());
    wait_until("the output ends", || reader.is_finished().then_some(()));
    assert_eq!(child.try_wait().unwrap(), None);
    drop(child.stdin.take());
    child.wait().unwrap();
}

#[test]
fn a_stopped_child_of_the_caller_outlives_the_command() {
    let script = r#"
        sleep 600 >&- 2>&- & child=$!
        kill -STOP $child; until grep -q ') T' /proc/$child/stat; do :; done
        "$@" true
        cut -d' ' -f3 /proc/$child/stat; kill -KILL $child"#;
    assert_eq!(with_and_without(&Dev::strong(), script), ["T\n", "T\n"]);
}

#[test]
fn as_the_first_process_of_a_container_it_ends_with_the_code_of_the_signal() {
    let in_container = |program: &str| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--pid", "--fork", "--mount-proc", program]);
        command
    };
    if !in_container("true").output().is_ok_and(|output| output.status.success()) {
        return tell_left_out("no PID namespace can be made");
    }
    let dev = Dev::strong();
    let script = "kill -TERM 1; exec sleep 600";
    let output =
        in_container(GTSTORE).args(locked(&dev).get_args()).args(["sh", "-c", script]).output().unwrap();
    assert_eq!(code(&output), 143, "{output:?}");
}
