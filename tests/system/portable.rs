//! Real processes on the fallbacks for systems other than Linux, and the rule that keeps Linux's calls in one module.

use crate::common::cluster::Cluster;
use crate::common::ledger::Ledger;
use crate::common::process::Server;
use crate::common::secure::{complaint, gtstore, text};
use crate::common::{STORAGE, wait_until};
use crate::http::metric;
use gtstore_net::platform::FALLBACKS_VARIABLE;
use gtstore_protocol::ring::Durability;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

const KEYS: usize = 300;

/// Has a server run on the fallbacks from its next start on. `wrapper` are further words to put before it.
fn force_fallbacks(server: &mut Server, wrapper: &[&str]) {
    server.under(&[wrapper, &["env", &format!("{FALLBACKS_VARIABLE}=1")]].concat());
}

/// A manager and one node, both on the fallbacks from their first start.
fn portable_cluster(node_args: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(0, 1);
    cluster.manager.stop();
    cluster.nodes.push(Server::storage(&cluster.path("node"), node_args));
    force_fallbacks(&mut cluster.manager, &[]);
    force_fallbacks(&mut cluster.nodes[0], &[]);
    cluster.start_all();
    cluster.settle();
    cluster
}

#[test]
fn a_node_on_the_fallbacks_keeps_its_data_through_a_kill_and_a_stop() {
    // Segments and cache are small, so that the log is compacted and values are read from the disk.
    let mut cluster = portable_cluster(&["--segment-bytes", "64KiB", "--cache-bytes", "64KiB"]);
    cluster.create_strong("locks", Durability::Sync);
    let mut ledger = Ledger::new(cluster.store(), "key", KEYS, 1);
    for (round, end) in [Server::kill, Server::stop, Server::kill].into_iter().enumerate() {
        assert_eq!(ledger.write(KEYS), KEYS as u64, "{:?}", ledger.refusal);
        wait_until("a strong put", || cluster.store_in("locks", 0).put("round", round.to_string()).ok());
        end(&mut cluster.nodes[0]);
        end(&mut cluster.manager);
        cluster.start_all();
        cluster.settle();
        ledger.check();
        let entry = wait_until("a strong get", || cluster.store_in("locks", 0).get("round").ok());
        assert_eq!(entry.value().unwrap(), round.to_string().as_bytes());
    }
    let node = &mut cluster.nodes[0];
    node.process().logged.after("runs without the system calls of Linux");
    assert_eq!(metric(node, "process_resident_memory_bytes"), 0.0);
    assert!(metric(node, "process_cpu_seconds_total") > 0.0 && metric(node, "process_open_fds") > 0.0);

    node.stop();
    let mut check = Command::new(STORAGE);
    check.args(["--check", text(&node.dir)]).env(FALLBACKS_VARIABLE, "1");
    let output = check.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("page cache"), "{output:?}");
}

#[test]
fn without_a_boot_id_a_killed_node_does_not_trust_its_unsynced_writes() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("quick", Durability::Os);
    wait_until("a put", || cluster.store_in("quick", 0).put("key", "value").ok());
    // Without its peers, a node that doubts its copies stays a learner.
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    let mut learners_after = |end: fn(&mut Server), wrap: fn(&mut Server)| {
        end(&mut cluster.nodes[1]);
        wrap(&mut cluster.nodes[1]);
        cluster.start_node(1);
        metric(&mut cluster.nodes[1], "gtstore_strong_learners")
    };
    assert_eq!(
        learners_after(Server::kill, |_| {}),
        0.0,
        "with a boot id, the page cache is known to be intact"
    );
    let without_boot_id = |node: &mut Server| force_fallbacks(node, &[]);
    assert_eq!(learners_after(Server::stop, without_boot_id), 0.0, "an orderly stop syncs everything");
    assert_eq!(learners_after(Server::kill, without_boot_id), 64.0, "two unknown boots were taken for one");
}

#[test]
fn a_data_directory_that_cannot_be_made_durable_is_refused_at_every_start() {
    let (cluster, above) = (Cluster::new(0, 1), tempfile::tempdir().unwrap());
    let mut node = Server::storage(&above.path().join("new/node"), &[]);
    // Permissions bind root only without its capabilities.
    let unprivileged = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];
    force_fallbacks(&mut node, if rustix::process::getuid().is_root() { &unprivileged } else { &[] });
    fs::set_permissions(above.path(), Permissions::from_mode(0o300)).unwrap();
    for _ in 0..2 {
        node.launch(Some(&cluster.manager.addr()));
        assert_eq!(node.process().wait().code(), Some(1));
        node.process().logged.after("cannot be read, and so cannot be synced");
    }
    fs::set_permissions(above.path(), Permissions::from_mode(0o700)).unwrap();
    node.start(Some(&cluster.manager.addr()));
}

#[test]
fn on_the_fallbacks_the_command_line_works_but_runs_nothing_under_a_lock() {
    let cluster = portable_cluster(&[]);
    let (manager, mark) = (cluster.manager.addr(), cluster.path("mark"));
    let run = |args: &[&str]| gtstore(&[("GTSTORE_MANAGER", &manager), (FALLBACKS_VARIABLE, "1")], args, "");
    assert!(run(&["put", "key", "value"]).status.success());
    assert_eq!(run(&["get", "key"]).stdout.trim_ascii(), b"value");
    let why = complaint(run(&["lock", "name", "--", "/bin/sh", "-c", ": > \"$0\"", text(&mark)]));
    assert!(why.contains("needs Linux") && !mark.exists(), "{why}");
}

/// The compiler does not notice most of these: on macOS they compile, and then fail or do something else.
#[test]
fn only_the_platform_module_and_the_lock_command_use_linux() {
    const WORDS: [&str; 12] = [
        "\"/proc/",
        "\"/sys",
        "os::linux",
        "syncfs(",
        "fsync(",
        "fdatasync(",
        "fallocate(",
        "fadvise(",
        "preadv2(",
        "::nice(",
        "Boottime",
        "set_tcp_user_timeout",
    ];
    let mut paths = ["src", "tools/load", "tools/example", "tools/sim"].map(PathBuf::from).to_vec();
    let (mut broken, mut count) = (Vec::new(), 0);
    while let Some(path) = paths.pop() {
        if path.is_dir() && !["src/net/platform", "src/cli/lock"].contains(&text(&path)) {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).unwrap();
            let used = WORDS.iter().filter(|word| source.contains(*word));
            broken.extend(used.map(|word| format!("{}: {word}", path.display())));
            count += 1;
        }
    }
    assert!(count > 100, "the sources are not where this test looks for them");
    assert!(broken.is_empty(), "use src/net/platform, which has a fallback:\n  {}", broken.join("\n  "));
}
