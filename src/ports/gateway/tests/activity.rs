//! Tests of the HTTP status codes of `/v1/activity/`. System tests check the response bodies.

use super::*;

const PREPARED: &str = "/v1/activity/prepared/{id}";

pub(super) const CASES: &[Case] = &[
    ("get", "/v1/activity/slow", "/v1/activity/slow?order=slowest&node=1", "", ONE, 200),
    ("get", "/v1/activity/slow", "/v1/activity/slow?order=best", "", ONE, 400),
    ("get", "/v1/activity/keys", "/v1/activity/keys", "", ONE, 200),
    ("get", "/v1/activity/keys", "/v1/activity/keys?x", "", ONE, 400),
    ("post", "/v1/activity/follow", "/v1/activity/follow?id=1&prefix=a", "", ONE, 200),
    ("post", "/v1/activity/follow", "/v1/activity/follow", "", ONE, 400),
    ("get", "/v1/activity/clients", "/v1/activity/clients", "", ONE, 200),
    ("get", "/v1/activity/clients", "/v1/activity/clients?x", "", ONE, 400),
    ("post", "/v1/activity/disconnect", "/v1/activity/disconnect?addr=::1", "", ONE, 200),
    ("post", "/v1/activity/disconnect", "/v1/activity/disconnect?addr=::1&protocol=ftp", "", ONE, 400),
    ("get", "/v1/activity/backups", "/v1/activity/backups", "", ONE, 200),
    ("get", "/v1/activity/backups", "/v1/activity/backups?x", "", ONE, 400),
    ("get", PREPARED, "/v1/activity/prepared/00000000000000000000000000000001", "", Node::Follows, 200),
    ("get", PREPARED, "/v1/activity/prepared/x", "", Node::Follows, 400),
    ("get", PREPARED, "/v1/activity/prepared/00000000000000000000000000000009", "", Node::Follows, 404),
];
