//! `gtstore dev --secure`.

use crate::common::secure::{complaint, gtstore, printed, text};

#[test]
fn a_secure_dev_cluster_is_closed_and_stays_so() {
    let dir = tempfile::tempdir().unwrap();
    let dev = |options: &[&str], script: &str| {
        let args = ["dev", "--any-ports", "--nodes", "1", "--data-dir", text(dir.path())];
        gtstore(&[], &[&args, options].concat(), script)
    };
    let first = printed(dev(&["--secure"], "put k hello\nwhoami\nsecurity status\nadd\n"));
    for said in ["GTSTORE_TLS=", "https://", "admin", "is secure", "node 2 has joined"] {
        assert!(first.contains(said), "{said}: {first}");
    }
    assert!(printed(dev(&[], "get k\nrestart 1\ncerts list\n")).contains("\nhello\n"));
    std::fs::remove_dir_all(dir.path().join("tls")).unwrap();
    assert!(complaint(dev(&[], "get k\n")).contains("--tls"));
}

#[test]
fn the_name_of_each_node_of_a_secure_dev_cluster_has_its_number() {
    let args = ["dev", "--any-ports", "--secure", "--managers", "3", "--nodes", "4"];
    let said = printed(gtstore(&[], &args, "status -o json\n"));
    let status = said.lines().find(|line| line.starts_with('{')).expect(&said);
    let status: serde_json::Value = serde_json::from_str(status).unwrap();
    let nodes = status["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 4);
    for node in nodes {
        assert_eq!(node["name"], format!("node-{}", node["id"]), "{said}");
    }
}
