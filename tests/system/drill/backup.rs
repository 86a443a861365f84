//! The cluster comes back from the backup of `gtstore-backup.service`, whose commands are run as they stand.

use super::shop::{self, Reached, Shop};
use super::{add_shop_user, destroy, secure_cluster};
use crate::common::cluster::Cluster;
use crate::common::secure::{printed, text};
use crate::common::wait_until;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use tempfile::TempDir;

const UNIT: &str = include_str!("../../../tools/package/systemd/gtstore-backup.service");

/// The machine of the nightly job. It outlasts the cluster.
struct Job {
    home: TempDir,
}

impl Job {
    /// Runs a command line as the job's user, with the unit's variables.
    fn shell(&self, line: &str) -> Output {
        let programs = Path::new(env!("CARGO_BIN_EXE_gtstore")).parent().unwrap();
        let variables = UNIT.lines().filter_map(|line| line.strip_prefix("Environment=")?.split_once('='));
        let mut shell = Command::new("/bin/sh");
        shell.env_clear().env("HOME", self.home.path()).env("PATH", programs).envs(variables);
        shell.args(["-c", line]).current_dir(self.home.path()).stdin(Stdio::null()).output().unwrap()
    }

    /// Gives the job a certificate of this cluster.
    fn join(&self, cluster: &Cluster) {
        let invitation = cluster.ok(&["certs", "invite", "user", "nightly"]);
        printed(self.shell(&format!("echo {invitation} | gtstore certs join --yes")));
    }

    /// Runs the unit's commands as systemd does: until one fails that has no `-`. Returns that one's output.
    fn run(&self) -> Result<(), Output> {
        for (_, line) in
            UNIT.lines().filter(|line| line.starts_with("ExecStart")).filter_map(|it| it.split_once('='))
        {
            let output = self.shell(line.trim_start_matches('-'));
            if !output.status.success() && !line.starts_with('-') {
                return Err(output);
            }
        }
        Ok(())
    }

    fn runs(&self) -> Vec<Value> {
        let listed: Value =
            serde_json::from_str(&printed(self.shell("gtstore backup list runs -o json"))).unwrap();
        listed["runs"].as_array().unwrap().clone()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }
}

#[test]
fn a_destroyed_cluster_comes_back_from_the_nightly_backup() {
    let (mut lost, job) = (secure_cluster(), Job { home: tempfile::tempdir().unwrap() });
    let token = add_shop_user(&lost);
    lost.ok(&["put", "greeting", "hello"]);
    lost.ok(&["user", "add", "nightly", "--role", "backup", "--no-password"]);
    job.join(&lost);
    let (users, shop) = (lost.ok(&["user", "list"]), Shop::open(&mut lost, &token));
    let certificate = || std::fs::read(job.file(".config/gtstore/tls/cert.pem")).unwrap();
    let first_certificate = certificate();
    shop.work_on(10);
    job.run().unwrap();
    let promised = shop.work_on(10);
    job.run().unwrap();
    assert!(certificate() != first_certificate, "the job has not renewed its login");
    shop.work_on(2);
    destroy(&mut lost);
    let last = shop.end();

    let mut new = secure_cluster();
    assert!(job.run().is_err() && job.runs().len() == 2);
    let lost_run = job.runs().pop().unwrap();
    new.ok(&["backup", "restore", text(&job.file("runs")), "--run", &lost_run["run"].to_string(), "--users"]);
    wait_until("a healthy cluster", || new.run(&["health"]).status.success().then_some(()));
    assert_eq!((new.ok(&["user", "list"]), new.ok(&["get", "greeting"])), (users, "hello".to_owned()));
    // It has all its copies, so it can spare a node.
    new.nodes[2].kill();
    let reached @ Reached { queue, hash, stream } = shop::check(&mut new, &token, promised);
    assert!(queue >= hash && hash >= stream && stream + 1 >= queue, "{reached:?} is not of one instant");
    assert!(queue <= last);

    // The new manager has another address.
    std::fs::remove_file(job.file(".config/gtstore/config.toml")).unwrap();
    job.join(&new);
    job.run().unwrap();
    assert_eq!(job.runs().len(), 3);
    printed(
        job.shell(&format!("gtstore backup prune runs --forget {}", lost_run["cluster"].as_str().unwrap())),
    );
    assert!(
        matches!(&job.runs()[..], [run] if run["cluster"] != lost_run["cluster"] && run["users"] == true)
    );
}
