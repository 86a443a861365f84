//! The commands of `docs/deploy.md` for three machines, as they are printed, on three hosts.

use super::hosts::{Network, addr};
use crate::common::process::Process;
use crate::common::{STORAGE, wait_until};
use std::fs;
use std::path::Path;

const HOSTS: [&str; 3] = ["db1", "db2", "db3"];

/// Starts a command in a host's own directory, with the programs in its path and the hosts' names known.
fn type_in(network: &Network, dir: &Path, name: &str, command: &str) -> Process {
    let (dir, programs) = (dir.display(), Path::new(STORAGE).parent().unwrap().display());
    // `ip netns exec` gives the command mounts of its own.
    let script = format!(
        "mount --bind '{dir}/hosts' /etc/hosts; mkdir -p '{dir}/{name}'; cd '{dir}/{name}'; \
         export PATH='{programs}':\"$PATH\"; exec env {command}"
    );
    network.start(HOSTS.iter().position(|host| *host == name).unwrap(), "sh", &["-ec", &script])
}

#[test]
fn the_manuals_commands_make_a_secure_cluster_on_three_hosts() {
    let Some(network) = Network::new(HOSTS.len()) else { return };
    let dir = tempfile::tempdir().unwrap();
    let names: String = HOSTS.iter().enumerate().map(|(at, name)| format!("{} {name}\n", addr(at))).collect();
    fs::write(dir.path().join("hosts"), format!("127.0.0.1 localhost\n{names}")).unwrap();
    let on = |name, command: &str| type_in(&network, dir.path(), name, command);

    let page = fs::read_to_string("docs/deploy.md").unwrap();
    let block = page.split_once("## On three machines").unwrap().1.split("```").nth(1).unwrap();
    let commands: Vec<_> = block.lines().filter_map(|line| line.split_once("$ ")).collect();
    assert!((1..=11).contains(&commands.len()), "{commands:?}");
    let (mut servers, mut invitation) = (Vec::new(), String::new());
    for (name, command) in commands {
        let (command, copy) = command.split_once(" && scp -r ").unwrap_or((command, ""));
        if command.contains("certs invite") {
            // A person types more slowly than the managers find each other.
            wait_until("the group", || {
                on(name, "gtstore --tls tls/admin user list").wait().success().then_some(())
            });
        }
        let mut process = on(name, &command.trim_end_matches('&').replace("gtsi_...", &invitation));
        if command.ends_with('&') {
            process.said.after("listening on ");
            servers.push(process);
            continue;
        }
        assert!(process.wait().success(), "{command}");
        if let Some((from, (host, to))) =
            copy.split_once(' ').and_then(|it| Some((it.0, it.1.split_once(':')?)))
        {
            assert!(on(host, &format!("cp -r ../{name}/{from} {to}")).wait().success());
        }
        if command.contains("certs invite") {
            invitation = format!("gtsi_{}", process.said.after("gtsi_"));
        }
    }

    let put = "gtstore --tls tls/admin put -w 3 --strict greeting hello";
    wait_until("a put with three copies", || on("db1", put).wait().success().then_some(()));
    let mut remote = on("db3", "gtstore -m db2:7401 --tls ../db1/tls/admin get greeting");
    assert!(remote.wait().success() && remote.said.after("hel") == "lo");
    assert!(!on("db3", "gtstore -m db1 get greeting").wait().success(), "a client without a login");
    assert!(servers.iter_mut().all(Process::runs));

    drop(servers.remove(0));
    let change = "gtstore -m db1,db2,db3 --tls tls/admin keyspace create later";
    wait_until("a change without the first manager", || on("db1", change).wait().success().then_some(()));
}
