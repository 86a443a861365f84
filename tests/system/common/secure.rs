//! A closed cluster, and the command line as its administrator and users run it.

use super::cluster::Cluster;
use super::process::Server;
use super::wait_until;
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Runs `gtstore` with these variables, and with none of the real user's. `input` is its standard input.
pub fn gtstore(env: &[(&str, &str)], args: &[&str], input: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gtstore"));
    command.args(args).env_clear().env("GTSTORE_CONFIG", "/nonexistent").envs(env.iter().copied());
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // It may have ended without reading.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.wait_with_output().unwrap()
}

/// The standard output of a command that must have succeeded, without its last line feed.
#[track_caller]
pub fn printed(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
}

/// The standard error of a command that must have failed.
#[track_caller]
pub fn complaint(output: Output) -> String {
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// A path as an argument.
pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

impl Cluster {
    /// The folder of certificates with this name: `manager`, `node-0`, or a user's.
    pub fn tls(&self, name: &str) -> PathBuf {
        self.path(&format!("tls-{name}"))
    }

    /// The folder with the certificate of `admin`.
    pub fn admin(&self) -> PathBuf {
        self.tls("manager").join("admin")
    }

    /// Runs a command with the certificate in a folder.
    pub fn run_as(&self, tls: &Path, args: &[&str], input: &str) -> Output {
        gtstore(&[("GTSTORE_MANAGER", &self.manager.addr()), ("GTSTORE_TLS", text(tls))], args, input)
    }

    /// Runs a command as the administrator.
    pub fn run(&self, args: &[&str]) -> Output {
        self.run_as(&self.admin(), args, "")
    }

    /// Runs a command as the administrator, which must succeed, and returns what it has printed.
    #[track_caller]
    pub fn ok(&self, args: &[&str]) -> String {
        printed(self.run(args))
    }

    /// Invites a `node`, or a `user` that exists, and joins. Returns the folder with its certificate.
    pub fn certify(&self, kind: &str, name: &str) -> PathBuf {
        let (invitation, dir) = (self.ok(&["certs", "invite", kind, name]), self.tls(name));
        printed(gtstore(&[], &["certs", "join", text(&dir)], &invitation));
        dir
    }
}

impl Server {
    /// Waits for a line with this text in the audit's `changes`, `refusals` or `keys`.
    #[track_caller]
    pub fn audited(&self, trail: &str, text: &str) -> Value {
        let path = self.dir.join(format!("audit/{trail}.jsonl"));
        wait_until(&format!("{text:?} in {}", path.display()), || {
            let lines = std::fs::read_to_string(&path).ok()?;
            serde_json::from_str(lines.lines().find(|line| line.contains(text))?).ok()
        })
    }
}
