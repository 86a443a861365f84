//! One request of every kind: native messages, HTTP routes and Redis commands.
//!
//! None can be forgotten. A new message breaks the match in [`name`], a new route is missed against `openapi.json`, and
//! the Redis commands are made from their table.

use crate::common::client::{terms, time_left};
use gtstore::client::{Comparison, Op, Transaction};
use gtstore_access::admin::{AccessRequest, Change};
use gtstore_net::random;
use gtstore_protocol::ring::{Change as Staged, Durability, Edit, KeyspaceSettings};
use gtstore_protocol::types::{ClientId, Epoch, KeyspaceId, NodeId, OpId, WallMs};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::SelfReport;
use gtstore_protocol::wire::certs::CertsRequest;
use gtstore_protocol::wire::client::erasure::{self, Ask, Part};
use gtstore_protocol::wire::client::{
    Action, ClientRequest, ClusterCommand, Command, Condition, DataRequest, Terms, TransactionCall,
    TransactionId, Write, v1,
};
use gtstore_values::mirror::Order;
use gtstore_values::table::{self, Keys, Right, Spec};
use std::collections::BTreeSet;

/// A request, under its name in the table.
pub struct Probe {
    pub name: String,
    pub request: Request,
    /// It is sent to the manager instead of the node.
    pub is_for_manager: bool,
}

#[derive(Clone)]
pub enum Request {
    Native(Box<ClientRequest>),
    /// Method, target and body.
    Http(&'static str, &'static str, &'static str),
    Redis(Vec<String>),
}

/// All of them. What both servers answer is there for each.
pub fn all() -> Vec<Probe> {
    let mut probes = Vec::new();
    let mut add = |name: &str, request: Request, servers: &[bool]| {
        let probe =
            |&is_for_manager| Probe { name: name.to_owned(), request: request.clone(), is_for_manager };
        probes.extend(servers.iter().map(probe));
    };
    data().into_iter().for_each(|(name, request)| add(name, Request::Native(request.into()), &[false, true]));
    let others = others();
    let kinds: BTreeSet<_> = others.iter().map(name).collect();
    assert_eq!(kinds.len(), NAMES, "each name has a request");
    others
        .into_iter()
        .for_each(|request| add(name(&request), Request::Native(request.into()), &[false, true]));
    for (name, edit) in [
        ("delete a keyspace", Edit::Delete),
        ("change a keyspace", Edit::Set(KeyspaceSettings::majority(1))),
        ("accept the loss of a keyspace", Edit::AcceptLoss(Epoch(1))),
        ("rename a keyspace", Edit::Rename("new".to_owned())),
    ] {
        add(name, Request::Native(edit.request(KeyspaceId(999)).into()), &[true]);
    }
    assert_eq!(ROUTES.iter().map(route).collect::<BTreeSet<_>>(), documented_routes());
    for &(method, target, body) in ROUTES {
        let name = format!(
            "`{method} {}`{}",
            target.replace(ID, "ID"),
            if body.contains("\"op\"") { "¹" } else { "" }
        );
        add(&name, Request::Http(method, target, body), &[false, true]);
    }
    for (_, spec) in table::all() {
        let own = [spec].into_iter().filter(|spec| spec.subcommands.is_empty() || spec.arity == -1);
        for spec in own.chain(spec.subcommands) {
            add(&spec.name.replace('|', " ").to_uppercase(), Request::Redis(words(spec)), &[false]);
        }
    }
    for line in
        ["SET KEY x NX", "SET KEY x GET", "SORT KEY BY PREFIX*", "KEYS PREFIX*", "SCAN 0 MATCH PREFIX?x*"]
    {
        add(&format!("`{line}`"), Request::Redis(line.split(' ').map(str::to_owned).collect()), &[false]);
    }
    probes
}

/// Marks a put as a command or a transaction.
pub const COMMAND_QUORUM: u8 = 255;

/// A write of `KEY` with this quorum.
pub fn write(quorum: u8, content: Content) -> ClientRequest {
    let op = OpId { client: ClientId(random::id().unwrap()), seq: 1 };
    let write = Write { content, context: None, op, attempt: 0, stamp: Default::default(), ttl_ms: None };
    time_left(DataRequest::Put { terms: Terms { quorum, ..terms("KEYSPACE", "KEY") }, write })
}

fn data() -> Vec<(&'static str, ClientRequest)> {
    let encoded = |value| write(COMMAND_QUORUM, Content::Value(value));
    let command = |condition, action| encoded(Command::new(condition, action).encoded());
    let always = |action| command(Condition::Always, action);
    let call = |call: TransactionCall| encoded(call.encoded());
    let op = |op: Op| op.in_keyspace("KEYSPACE");
    let both = Transaction::new()
        .when(Comparison::exists("IF").in_keyspace("KEYSPACE"))
        .then(op(Op::put("PUT", "x")))
        .or_else(op(Op::get("GET")));
    let id: TransactionId = ID.parse().unwrap();
    vec![
        ("get", time_left(DataRequest::Get { terms: terms("KEYSPACE", "KEY") })),
        ("put", write(0, Content::Value("x".into()))),
        ("delete", write(0, Content::Tombstone)),
        ("the command put", always(Action::Put("x".into()))),
        ("the command delete", always(Action::Delete)),
        ("expire", always(Action::Expire(1))),
        ("persist", always(Action::Persist)),
        ("ttl", always(Action::Ttl)),
        ("increment", always(Action::Add(1))),
        ("append", always(Action::Append("x".into()))),
        ("a command with a condition", command(Condition::Value("x".into()), Action::Delete)),
        ("Redis writes in a command", always(Action::Redis { batch: "".into(), writes: true, grows: false })),
        ("Redis reads in a command", always(Action::Redis { batch: "".into(), writes: false, grows: false })),
        ("restore a key", always(Action::Restore { kind: 0, value: "x".into(), version: 1 })),
        ("a mirror's read", always(Order::Look.action(KeyspaceId(0), None))),
        ("a mirror's write", always(Order::Begin.action(KeyspaceId(0), Some(WallMs(0))))),
        ("a transaction¹", call(TransactionCall::Run(both.clone()))),
        ("prepare¹", call(TransactionCall::Prepare(both.clone()))),
        ("vote¹", call(TransactionCall::Vote(both))),
        ("commit", call(TransactionCall::Commit(id))),
        ("abort", call(TransactionCall::Abort(id))),
        ("list prepared", call(TransactionCall::List)),
    ]
}

/// The requests that are neither reads, writes nor a keyspace's edit. Those that change something change nothing here.
fn others() -> Vec<ClientRequest> {
    let cluster = [
        ClusterCommand::Plan,
        ClusterCommand::Stage(Staged::Join(NodeId(9))),
        ClusterCommand::Balance { loads: Vec::new() },
        ClusterCommand::Revert,
        ClusterCommand::Apply { epoch: Epoch(0) },
        ClusterCommand::Cancel,
    ];
    let access = [
        AccessRequest::WhoAmI,
        AccessRequest::SecurityStatus,
        AccessRequest::Report,
        AccessRequest::Clients,
        AccessRequest::Audit(Default::default()),
        AccessRequest::Standing,
        AccessRequest::Managers,
        AccessRequest::SetManagers(Vec::new()),
        AccessRequest::Users,
        AccessRequest::Tokens,
        AccessRequest::Logins,
        AccessRequest::Former,
        AccessRequest::OwnPassword(super::hash("x").unwrap()),
        AccessRequest::Change(Change::DropUser("nobody".to_owned())),
        AccessRequest::Certs(CertsRequest::List),
    ];
    let settings = KeyspaceSettings::strong(1, Durability::Os);
    let (keys, prefixes) = (vec!["KEY".into()], vec!["PREFIX".into()]);
    let part = Part { keyspace: "KEYSPACE".to_owned(), keys, prefixes, ..Part::default() };
    let mut all = vec![
        erasure::Request { id: 1, ask: Ask::Select(part) }.message(),
        erasure::Request { id: 1, ask: Ask::Rewrite { round: 1 } }.message(),
        ClientRequest::Contact,
        ClientRequest::Table { known: Epoch(0) },
        ClientRequest::Status,
        ClientRequest::Dump { keyspace: "KEYSPACE".to_owned(), prefix: "PREFIX".into(), after: None },
        SelfReport::request(),
        v1::http_addr_request(),
        ClientRequest::Hints,
        ClientRequest::Repair { begin: false, sector: None },
        ClientRequest::Repair { begin: true, sector: None },
        ClientRequest::Transfers,
        ClientRequest::Heat,
        ClientRequest::Figures { since: WallMs(0) },
        ClientRequest::Faults { drop_from: Vec::new() },
        ClientRequest::Dropped,
        ClientRequest::Process,
        ClientRequest::CreateKeyspace { name: "KEYSPACE".to_owned(), settings },
    ];
    all.extend(
        cluster.map(ClientRequest::Cluster).into_iter().chain(access.iter().map(AccessRequest::message)),
    );
    all
}

/// The number of names below.
const NAMES: usize = 39;

fn name(request: &ClientRequest) -> &'static str {
    use gtstore_protocol::wire::client::Request;
    match Request::at_node(request) {
        Request::Data(..) | Request::EditKeyspace(..) => panic!("reads and writes bring their names"),
        Request::Contact => "contact",
        Request::Table(..) => "table",
        Request::Status => "status",
        Request::Access(encoded) => match AccessRequest::decode(encoded).unwrap() {
            AccessRequest::WhoAmI => "whoami",
            AccessRequest::SecurityStatus => "a server's mode",
            AccessRequest::Report => "a server's mode and certificate",
            AccessRequest::Clients => "a server's clients without a login",
            AccessRequest::Audit(_) => "search a server's audit",
            AccessRequest::Standing => "security status",
            AccessRequest::Managers => "list the managers",
            AccessRequest::SetManagers(_) => "change the managers",
            AccessRequest::Users => "list users",
            AccessRequest::Tokens => "list tokens",
            AccessRequest::Logins => "save users and tokens in a backup",
            AccessRequest::Former => "read the hashes of replaced secrets",
            AccessRequest::OwnPassword(_) => "change one's own password",
            AccessRequest::Change(_) => "change the access list",
            AccessRequest::Certs(_) => "list or change certificates",
        },
        Request::SelfReport { .. } | Request::StorageUse | Request::Supplement => "a node's report",
        Request::HttpAddr => "HTTP address",
        Request::Erasure(request) => match request.unwrap().ask {
            Ask::Select(_) => "begin an erasure",
            Ask::Search { .. } | Ask::Rewrite { .. } | Ask::End => "go on with an erasure",
        },
        Request::Dump { .. } => "list keys",
        Request::Hints => "hints",
        Request::Repair { begin: false, .. } => "a repair's progress",
        Request::Repair { begin: true, .. } => "begin a repair",
        Request::Cluster(ClusterCommand::Plan) | Request::DatabasePlan => "plan",
        Request::Cluster(ClusterCommand::Stage(_)) => "stage a change",
        Request::Cluster(ClusterCommand::Balance { .. }) => "balance",
        Request::Cluster(ClusterCommand::Revert) => "revert",
        Request::Cluster(ClusterCommand::Apply { .. }) => "apply",
        Request::Cluster(ClusterCommand::Cancel) => "cancel",
        Request::Transfers => "transfers",
        Request::Heat => "heat",
        Request::Figures(..) => "figures",
        Request::Faults(..) => "inject faults",
        Request::Dropped => "list faults",
        Request::Process => "process metrics",
        Request::CreateKeyspace(..) => "create a keyspace",
    }
}

const ID: &str = "00000000000000000000000000000000";
const BATCH: &str =
    r#"{"operations": [{"op": "put", "key": "PUT", "value": "x"}, {"op": "get", "key": "GET"}]}"#;
const TRANSACTION: &str = r#"{"compare": [{"key": "IF", "exists": true}],
    "then": [{"op": "put", "key": "PUT", "value": "x"}], "else": [{"op": "get", "key": "GET"}]}"#;
const ADDRESS: &str = r#"{"Address": "nowhere"}"#;

const ROUTES: &[(&str, &str, &str)] = &[
    ("GET", "/v1/kv/KEY?keyspace=KEYSPACE", ""),
    ("PUT", "/v1/kv/KEY?keyspace=KEYSPACE", "x"),
    ("POST", "/v1/kv/KEY?keyspace=KEYSPACE&op=incr", ""),
    ("DELETE", "/v1/kv/KEY?keyspace=KEYSPACE", ""),
    ("GET", "/v1/siblings/KEY?keyspace=KEYSPACE", ""),
    ("GET", "/v1/owners/KEY", ""),
    ("GET", "/v1/trace/KEY?keyspace=KEYSPACE", ""),
    ("POST", "/v1/keys/details?keyspace=KEYSPACE", r#"{"keys": [{"key": "KEY"}]}"#),
    ("GET", "/v1/keys?keyspace=KEYSPACE&prefix=PREFIX", ""),
    ("GET", "/v1/keys?keyspace=KEYSPACE&prefix=PREFIX&values=true", ""),
    ("DELETE", "/v1/keys?keyspace=KEYSPACE&prefix=PREFIX", ""),
    ("POST", "/v1/locks/KEY?keyspace=KEYSPACE&lease=1", ""),
    ("PUT", "/v1/locks/KEY?keyspace=KEYSPACE&lease=1&fence=1", ""),
    ("DELETE", "/v1/locks/KEY?keyspace=KEYSPACE&fence=1", ""),
    ("POST", "/v1/batch?keyspace=KEYSPACE", BATCH),
    ("POST", "/v1/redis?keyspace=KEYSPACE", r#"{"commands": [["TYPE", "KEY"]]}"#),
    ("POST", "/v1/txn?keyspace=KEYSPACE", TRANSACTION),
    ("POST", "/v1/txn?keyspace=KEYSPACE&prepare=true", TRANSACTION),
    ("GET", "/v1/transactions", ""),
    ("POST", "/v1/transactions/00000000000000000000000000000000/commit", ""),
    ("POST", "/v1/transactions/00000000000000000000000000000000/abort", ""),
    ("GET", "/v1/activity/prepared/00000000000000000000000000000000", ""),
    ("GET", "/v1/activity/slow", ""),
    ("GET", "/v1/activity/keys", ""),
    ("POST", "/v1/activity/follow?id=1", ""),
    ("GET", "/v1/activity/clients", ""),
    ("POST", "/v1/activity/disconnect?addr=::1", ""),
    ("GET", "/v1/activity/backups", ""),
    ("POST", "/v1/erasures?keyspace=KEYSPACE", r#"{"keys": ["KEY"], "prefixes": ["PREFIX"]}"#),
    ("GET", "/v1/erasures/00000000000000000000000000000000", ""),
    ("GET", "/v1/about", ""),
    // A body that is no object is refused after the right is checked, so these change nothing.
    ("POST", "/v1/session", ""),
    ("DELETE", "/v1/session", ""),
    ("GET", "/v1/access/status", ""),
    ("POST", "/v1/access/close", "0"),
    ("POST", "/v1/access/open", "0"),
    ("PUT", "/v1/access/audited", "0"),
    ("GET", "/v1/access/audit", ""),
    ("GET", "/v1/access/users", ""),
    ("PUT", "/v1/access/users/NAME", "0"),
    ("POST", "/v1/access/users/NAME", "0"),
    ("DELETE", "/v1/access/users/NAME", "0"),
    ("GET", "/v1/access/check", ""),
    ("GET", "/v1/access/tokens", ""),
    ("POST", "/v1/access/tokens", "0"),
    ("DELETE", "/v1/access/tokens/00000000000000000000000000000000", "0"),
    ("GET", "/v1/access/certificates", ""),
    ("DELETE", "/v1/access/certificates/00000000000000000000000000000000", "0"),
    ("POST", "/v1/access/renew", "0"),
    ("POST", "/v1/access/invitations", "0"),
    ("GET", "/v1/watch?keyspace=KEYSPACE&prefix=PREFIX", ""),
    ("GET", "/v1/keyspaces", ""),
    ("GET", "/v1/keyspaces/NAME", ""),
    ("PUT", "/v1/keyspaces/NAME", ""),
    ("DELETE", "/v1/keyspaces/NAME", ""),
    ("POST", "/v1/keyspaces/NAME/set", ""),
    ("POST", "/v1/keyspaces/NAME/rename?to=NEW", ""),
    ("POST", "/v1/keyspaces/NAME/accept-loss", ""),
    ("GET", "/v1/cluster/status", ""),
    ("GET", "/v1/cluster/health", ""),
    ("GET", "/v1/cluster/ring", ""),
    ("GET", "/v1/cluster/nodes", ""),
    ("GET", "/v1/cluster/plan", ""),
    ("POST", "/v1/cluster/plan", ""),
    ("DELETE", "/v1/cluster/plan", ""),
    ("POST", "/v1/cluster/apply", ""),
    ("POST", "/v1/cluster/cancel", ""),
    ("GET", "/v1/cluster/repair", ""),
    ("POST", "/v1/cluster/repair", ""),
    ("GET", "/v1/cluster/upgrade", ""),
    ("POST", "/v1/cluster/upgrade", ""),
    ("GET", "/v1/cluster/links", ""),
    ("GET", "/v1/cluster/targets", ""),
    ("GET", "/v1/cluster/usage", ""),
    ("GET", "/v1/cluster/hints", ""),
    ("GET", "/v1/cluster/transfers", ""),
    ("GET", "/v1/cluster/load", ""),
    ("GET", "/v1/cluster/faults", ""),
    ("PUT", "/v1/cluster/faults", r#"{"partition": []}"#),
    ("GET", "/v1/events", ""),
    ("GET", "/v1/history/series", ""),
    ("GET", "/v1/history/events", ""),
    ("GET", "/v1/openapi.json", ""),
    ("GET", "/metrics", ""),
    ("GET", "/healthz", ""),
    ("GET", "/readyz", ""),
    ("GET", "/readyz/drain", ""),
    ("GET", "/readyz/group", ""),
    ("GET", "/", ""),
    ("GET", "/?key=KEY", ""),
    ("PUT", "/?key=KEY&val=x", ""),
    ("DELETE", "/?key=KEY", ""),
    ("POST", "/register", ""),
    ("POST", "/commit", ""),
    ("POST", "/abort", ""),
    ("GET", "/get?key=KEY", ""),
    ("PUT", "/put?key=KEY&value=x", ""),
    ("GET", "/addNode", ""),
    ("POST", "/kill", ADDRESS),
    ("POST", "/revive", ADDRESS),
    ("GET", "/health", ""),
];

/// A request's method and path, as `openapi.json` writes them.
fn route(&(method, target, _): &(&str, &str, &str)) -> (String, String) {
    let path = target.split('?').next().unwrap();
    (method.to_lowercase(), path.replace("KEY", "{key}").replace("NAME", "{name}").replace(ID, "{id}"))
}

fn documented_routes() -> BTreeSet<(String, String)> {
    let file: serde_json::Value =
        serde_json::from_str(include_str!("../../../src/ports/gateway/openapi.json")).unwrap();
    let paths = file["paths"].as_object().unwrap().iter();
    paths
        .flat_map(|(path, it)| it.as_object().unwrap().keys().map(|method| (method.clone(), path.clone())))
        .collect()
}

/// The fewest words of a command, but with two keys if it takes several. The other words are wrong for most commands,
/// and none blocks: an error from behind the guard is an answer too.
fn words(spec: &Spec) -> Vec<String> {
    let mut words: Vec<&str> = spec.name.split('|').collect();
    if spec.right == Right::Channels {
        words.resize(
            usize::from(spec.arity.unsigned_abs()) + usize::from(spec.name.ends_with("numsub")),
            "NAME",
        );
        return words.into_iter().map(str::to_owned).collect();
    }
    let mut fill_to = |length: usize, then: &[&'static str]| {
        words.resize(length.max(words.len()), if spec.name == "keys" { "*" } else { "x" });
        words.extend(then);
    };
    match spec.keys {
        Keys::None => {}
        Keys::Range { first, last, .. } if i16::from(first) == i16::from(last) => {
            fill_to(first.into(), &["KEY"]);
        }
        Keys::Range { first, step: 1, .. } => fill_to(first.into(), &["KEY", "KEY2"]),
        Keys::Range { first, .. } => fill_to(first.into(), &["KEY", "x", "KEY2", "x"]),
        Keys::Counted { at } => fill_to(at.into(), &["2", "KEY", "KEY2"]),
        Keys::Streams if spec.name == "xread" => fill_to(1, &["STREAMS", "KEY", "KEY2", "x", "x"]),
        Keys::Streams => fill_to(1, &["GROUP", "x", "x", "STREAMS", "KEY", "KEY2", "x", "x"]),
        Keys::TargetAndCounted => fill_to(1, &["KEY", "1", "KEY2"]),
        Keys::SourceAndStore => fill_to(1, &["KEY2", "STORE", "KEY"]),
        Keys::CountedPairs => fill_to(1, &["2", "KEY", "x", "KEY2", "x"]),
    }
    let ends_with_timeout = matches!(spec.keys, Keys::Range { last: -2, .. });
    fill_to(spec.arity.unsigned_abs().into(), if ends_with_timeout { &["x"] } else { &[] });
    words.into_iter().map(str::to_owned).collect()
}
