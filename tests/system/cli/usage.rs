//! The sizes of keyspaces, and the disks in `status`.

use super::{Dev, kill};
use crate::common::wait_until;
use crate::http::client::Http;
use serde_json::json;

#[test]
fn a_keyspace_counts_each_key_once_also_while_an_owner_is_dead() {
    let dev = Dev::start(3, 3, None);
    dev.ends("keyspace create s --strong", 0, "");
    for line in
        ["put a 1234", "put b 1", "put c 1", "del c", "put key 12345 -k s", "put x 1 -k s", "del x -k s"]
    {
        dev.ends(line, 0, "");
    }
    let sizes = json!([{"name": "default", "keys": 2, "bytes": 7}, {"name": "s", "keys": 1, "bytes": 8}]);
    let settled =
        || wait_until("the sizes", || Some(dev.json(&["status"])).filter(|it| it["keyspaces"] == sizes));
    let node = &settled()["nodes"][0];
    let bytes = ["log_bytes", "disk_free_bytes", "disk_size_bytes"].map(|name| node[name].as_u64().unwrap());
    assert!(bytes[0] > 0 && bytes.is_sorted(), "{bytes:?}");
    assert!(dev.ok(&["status", "--wide", "-o", "table"]).contains("Disk free"));
    assert_eq!(dev.json(&["keyspace", "list"])[1]["bytes"], 8);

    let mut http = Http::to(node["http"].as_str().unwrap());
    assert_eq!(http.get("/v1/cluster/usage").json()["keyspaces"], sizes);
    let series = "gtstore_keyspace_stored_keys{keyspace=\"default\"} 2\n";
    wait_until("this node's copies", || http.get("/metrics").text().find(series));

    kill("KILL", dev.nodes()[2]["pid"].as_u64().unwrap());
    let is_unknown = |node: &serde_json::Value| node["log_bytes"].is_null();
    wait_until("the death", || settled()["nodes"].as_array()?.iter().any(is_unknown).then_some(()));
}
