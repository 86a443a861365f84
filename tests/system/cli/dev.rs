//! `gtstore dev` whose nodes leave, are given up or lose their directories: what is said of them, and what
//! is started the next time.

use super::{GTSTORE, code, dev_script, run, text};
use crate::common::wait_until;
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use tempfile::TempDir;

/// A `gtstore dev` and its shell, into which lines are typed one by one.
struct Shell {
    child: Child,
    said: Lines<BufReader<ChildStdout>>,
    manager: String,
}

impl Shell {
    fn start(dir: &Path, nodes: &str) -> Self {
        let mut child = Command::new(GTSTORE)
            .args(["dev", "--any-ports", "--nodes", nodes, "--data-dir"])
            .arg(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let said = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut shell = Self { child, said, manager: String::new() };
        shell.manager = shell.says("export GTSTORE_MANAGER=").split('=').next_back().unwrap().to_owned();
        shell
    }

    fn types(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// The next line with these words in it.
    fn says(&mut self, words: &str) -> String {
        let mut lines = self.said.by_ref().map(Result::unwrap);
        lines.find(|line| line.contains(words)).unwrap_or_else(|| panic!("it never says {words:?}"))
    }

    /// Runs a command from another terminal until it succeeds.
    fn run(&self, line: &str) -> String {
        let args: Vec<&str> = line.split(' ').collect();
        wait_until(line, || {
            let output = run(&self.manager, &args, b"");
            (code(&output) == 0).then(|| text(&output.stdout))
        })
    }

    /// Leaves. What it said on standard error.
    fn end(mut self) -> String {
        drop(self.child.stdin.take());
        self.said.by_ref().for_each(drop);
        let Output { stderr, .. } = self.child.wait_with_output().unwrap();
        text(&stderr)
    }
}

#[test]
fn a_node_that_is_no_member_any_more_is_not_there_again_and_not_started_the_next_time() {
    let dir = TempDir::new().unwrap();
    let mut shell = Shell::start(dir.path(), "5");
    shell.types("put a 1");
    shell.types("kill 2");
    shell.says("node 2 killed");
    shell.run("cluster replace 2 --apply");
    shell.run("cluster transfers --watch");
    shell.types("restart 2");
    // What is typed next is answered after it.
    shell.types("kill 3");
    let line = shell.says("node ");
    assert!(line.contains("node 3 killed"), "{line}");
    std::fs::remove_dir_all(dir.path().join("node-3")).unwrap();
    shell.types("restart 3");
    let line = shell.says("node ");
    assert!(line.contains("node 6 is there: the directory was empty"), "{line}");
    shell.run("cluster replace 3 --apply");
    shell.run("cluster transfers --watch");
    // Its place is another terminal, for to leave this shell is to end the cluster.
    shell.types("health --watch");
    shell.run("cluster leave 4 --apply");
    shell.run("cluster transfers --watch");
    let manager = shell.manager.clone();
    let said = shell.end();
    assert!(said.contains("node-2 ended while starting") && said.contains("was given up as dead"), "{said}");

    assert!(said.contains(&format!("gtstore health --watch -m {manager}")), "{said}");

    let output = dev_script(dir.path(), &["--any-ports"], "get a\nhealth\n");
    let said = text(&output.stderr);
    assert_eq!(
        (code(&output), text(&output.stdout).contains("All is well: 3 nodes are up")),
        (0, true),
        "{said}"
    );
    let former = "node-2 (node 2 is given up as dead), node-4 (node 4 is gone for good)";
    assert!(said.contains(former), "{said}");
}
