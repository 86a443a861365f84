//! The rights that each request of the native protocol needs. The gateway's calls are checked here too.
//!
//! A request is interpreted here as its server will interpret it. The manager reads a put without a key as an edit of a
//! keyspace, but a node may read it as a transaction. So each kind of server has its own function.

use bytes::Bytes;
use gtstore_access::admin::AccessRequest;
use gtstore_access::{Caller, Keys, Need, Principal, Refusal, Role};
use gtstore_protocol::ring::{Edit, MIRROR_RECORDS, Table};
use gtstore_protocol::types::Key;
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::activity::{Ask, Protocol};
use gtstore_protocol::wire::backup::BackupRequest;
use gtstore_protocol::wire::client::bundle::BundledPut;
use gtstore_protocol::wire::client::{
    Action, ClusterCommand, Command, Condition, Payload, Request, RequestRef, Transaction, TransactionCall,
    erasure,
};
use gtstore_protocol::wire::operator::{OperatorRequest, Trail};
use gtstore_values::single_key::Claim;

const EVERYTHING: [Need<'_>; 2] = [Need::Read(Keys::All), Need::Write(Keys::All)];

/// Decides on a read, a write or a transaction at a node.
pub fn permit_data(caller: &Caller, request: &RequestRef<'_>) -> Result<(), Refusal> {
    let keys = Keys::One(request.keyspace, request.key);
    match &request.write {
        None => caller.permit("get", &[Need::Read(keys)]),
        Some(write) => {
            permit_write(caller, keys, Payload::of(request.quorum, write.value), write.context.as_deref())
        }
    }
}

/// Decides on a put or a delete.
pub fn permit_write(
    caller: &Caller,
    keys: Keys<'_>,
    payload: Payload<'_>,
    context: Option<&Context>,
) -> Result<(), Refusal> {
    let (read, write) = (Need::Read(keys), Need::Write(keys));
    // A strong key's context is a condition on its version.
    let is_conditional = context.is_some_and(|context| context.version().is_some());
    let plain = &[write, read][..if is_conditional { 2 } else { 1 }];
    let encoded = match payload {
        Payload::Tombstone => return caller.permit("delete", plain),
        Payload::Value(_) => return caller.permit("put", plain),
        Payload::Transaction(encoded) => {
            return permit_transaction(caller, TransactionCall::decode(Bytes::copy_from_slice(encoded)).ok());
        }
        Payload::Command(encoded) => Bytes::copy_from_slice(encoded),
    };
    // The node refuses a command that cannot be decoded.
    let Ok(Command { condition, action, .. }) = Command::decode(encoded) else {
        return caller.permit("command", &[write, read]);
    };
    if let Action::Bundle { puts, .. } = &action {
        return permit_bundle(caller, keys.keyspace(), puts);
    }
    // A restore can store arbitrary bytes that no ordinary command would produce, so it needs all rights.
    if matches!(action, Action::Restore { .. }) {
        return caller.permit("restore", &EVERYTHING);
    }
    let (writes, reads) = effects(&action);
    match (writes, reads || is_conditional || condition != Condition::Always) {
        (false, _) => caller.permit("command", &[read]),
        (true, false) => caller.permit("command", &[write]),
        (true, true) => caller.permit("command", &[write, read]),
    }
}

/// Allows or refuses an action that has these needs.
type Decision<'a> = &'a dyn Fn(&'static str, &[Need<'_>]) -> Result<(), Refusal>;

/// Decides on a bundle, and audits its puts as if each had come alone. If it is refused, its client sends them so.
fn permit_bundle(caller: &Caller, keyspace: &str, puts: &[BundledPut]) -> Result<(), Refusal> {
    // A rate limit is applied request by request, so that a bundle could exceed it many times over.
    if caller.has_limits() {
        let need = "to send bundles of puts while it has a rate limit".to_owned();
        return Err(Refusal::Lacks { user: caller.name().to_owned(), need });
    }
    let each = |decide: Decision<'_>| {
        puts.iter().try_for_each(|put| match put.saved {
            Some(_) => decide("restore", &EVERYTHING),
            None => decide("put", &[Need::Write(Keys::One(keyspace, &put.key))]),
        })
    };
    caller.require("put", &[Need::Login])?;
    each(&|action, needs| caller.require(action, needs))?;
    each(&|action, needs| caller.permit(action, needs))
}

/// Returns whether an action writes its key, and whether its result reveals the previous value.
#[deny(clippy::wildcard_enum_match_arm)]
fn effects(action: &Action) -> (bool, bool) {
    match action {
        Action::Ttl => (false, true),
        Action::Put(_) | Action::Delete | Action::Bundle { .. } => (true, false),
        Action::Add(_) | Action::Append(_) | Action::Expire(_) | Action::Persist => (true, true),
        Action::Lease { .. } | Action::Restore { .. } => (true, true),
        Action::Mirror { until, .. } => (until.is_some(), true),
        // The client's `writes` flag can be trusted, because the leader discards the changes of commands that are
        // marked read-only. Reserving a key (a claim) counts as a write, because it delays other writers.
        Action::Redis { writes, .. } => {
            (*writes || matches!(Claim::of(action), Some(Claim::Takes(..))), true)
        }
        _ => (true, true),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn permit_transaction(caller: &Caller, call: Option<TransactionCall>) -> Result<(), Refusal> {
    let role = Need::Role(Role::Transactions);
    // The keys of a call that cannot be decoded are unknown, so it needs the rights to read and write all keys. If the
    // caller has them, the node refuses the call as invalid.
    let Some(call) = call else { return caller.permit("transaction", &EVERYTHING) };
    match &call {
        TransactionCall::Run(transaction) => {
            caller.permit("transaction", &needs_of(Need::Login, transaction))
        }
        TransactionCall::Prepare(transaction) | TransactionCall::Vote(transaction) => {
            caller.permit("prepare", &needs_of(role, transaction))
        }
        TransactionCall::Commit(_) => caller.permit("commit", &[role]),
        TransactionCall::Abort(_) => caller.permit("abort", &[role]),
        TransactionCall::List => caller.permit("list prepared", &[role]),
        _ => caller.permit("transaction", &EVERYTHING),
    }
}

/// The rights that a transaction needs: `first`, and those of both branches, since the data decides which branch runs.
fn needs_of<'a>(first: Need<'a>, transaction: &'a Transaction) -> Vec<Need<'a>> {
    let mut needs = vec![first];
    needs.extend(transaction.compare.iter().map(|it| Need::Read(Keys::One(&it.keyspace, &it.key))));
    for op in transaction.then.iter().chain(&transaction.otherwise) {
        let (keys, (writes, reads)) =
            (Keys::One(&op.keyspace, &op.key), op.action.as_ref().map_or((false, true), effects));
        needs
            .extend(writes.then_some(Need::Write(keys)).into_iter().chain(reads.then_some(Need::Read(keys))));
    }
    needs
}

/// Decides on any request at the manager, or on one at a node that is no read or write.
pub fn permit(caller: &Caller, request: &Request<'_>) -> Result<(), Refusal> {
    let role = |action, role| caller.permit(action, &[Need::Role(role)]);
    match request {
        Request::Data(_, data) => permit_data(caller, &data.borrowed()),
        // Rights are granted by keyspace name, so a rename could give any user access to the keyspace's keys. It
        // therefore needs the rights to all keys too.
        Request::EditKeyspace(_, Edit::Rename(_) | Edit::RenameSealed { .. }) => {
            role("keyspace", Role::Keyspaces).and_then(|()| caller.require("keyspace", &EVERYTHING))
        }
        // A mirror and a promotion need no role. The manager checks that the name is the keyspace's.
        Request::EditKeyspace(_, Edit::MarkCopy { name, .. }) => {
            caller.require("keyspace", &[Need::Write(Keys::Prefix(name, b"")), need_of_record(name)])
        }
        Request::EditKeyspace(_, Edit::Promote(name)) => caller.require("keyspace", &[need_of_record(name)]),
        Request::EditKeyspace(_, Edit::Lead(_)) => role("cluster", Role::Cluster),
        Request::EditKeyspace(
            _,
            Edit::Delete
            | Edit::Set(_)
            | Edit::Resize(_)
            | Edit::Limit(_)
            | Edit::Place(_)
            | Edit::LostPops(_)
            | Edit::Reads(_),
        )
        | Request::EditKeyspace(_, Edit::Seal(_) | Edit::DeleteSealed { .. } | Edit::AcceptLoss(_))
        | Request::CreateKeyspace(..) => role("keyspace", Role::Keyspaces),
        Request::Erasure(request) => match request.as_ref().map(|request| &request.ask) {
            Ok(erasure::Ask::Select(part)) => {
                permit_erasure(caller, &part.keyspace, &part.keys, &part.prefixes)
            }
            // These later steps need no rights to keys. They name the erasure by its id, which only the caller that has
            // selected the keys knows.
            Ok(erasure::Ask::Search { .. } | erasure::Ask::Rewrite { .. } | erasure::Ask::End) | Err(_) => {
                role("erase", Role::Cluster)
            }
        },
        Request::Access(encoded) => match AccessRequest::decode(encoded) {
            Ok(request) => caller.permit("access", &[need_of(&request, caller)]),
            Err(_) => role("access", Role::Admin),
        },
        Request::Dump { keyspace, prefix, .. } => {
            caller.permit("list", &[Need::Read(Keys::Prefix(keyspace, prefix))])
        }
        Request::Cluster(
            ClusterCommand::Stage(_)
            | ClusterCommand::Balance { .. }
            | ClusterCommand::Revert
            | ClusterCommand::Apply { .. }
            | ClusterCommand::Cancel,
        ) => role("cluster", Role::Cluster),
        Request::Repair { begin: true, .. } => role("repair", Role::Cluster),
        Request::Faults(_) => role("faults", Role::Faults),
        Request::Contact
        | Request::Table(_)
        | Request::Status
        | Request::Hints
        | Request::Repair { begin: false, .. }
        | Request::Cluster(ClusterCommand::Plan)
        | Request::Transfers
        | Request::Heat
        | Request::Figures(_)
        | Request::Dropped
        | Request::SelfReport { .. }
        | Request::StorageUse
        | Request::Supplement
        | Request::DatabasePlan
        | Request::HttpAddr
        | Request::Process => caller.permit("status", &[Need::Login]),
    }
}

/// The right to write the record of the mirror that keeps the copy with this name.
fn need_of_record(copy: &str) -> Need<'_> {
    Need::Write(Keys::One(MIRROR_RECORDS, copy.as_bytes()))
}

/// Authorizes a request of a backup. The start of each snapshot (a cut) is audited, but not each page that is read.
pub fn permit_backup(caller: &Caller, request: &BackupRequest) -> Result<(), Refusal> {
    caller.require("backup", &[Need::Role(Role::Backup)])?;
    if let BackupRequest::Mark { cut } = request {
        caller.changed_cluster("backup", format!("cut {cut:032x}"));
    }
    Ok(())
}

/// Authorizes a request about activity, with the rights that SLOWLOG, MONITOR and CLIENT need. Each disconnection of a
/// client is audited.
fn permit_activity(caller: &Caller, ask: &Ask) -> Result<(), Refusal> {
    let require = |need| caller.require("activity", &[need]);
    match ask {
        Ask::Slow { .. }
        | Ask::NamedSlow { .. }
        | Ask::SlowCommands { .. }
        | Ask::Keys
        | Ask::Sizes { .. }
        | Ask::Follow { .. } => caller.permit_observing("activity"),
        Ask::Clients | Ask::Senders | Ask::Erasure { .. } => require(Need::Role(Role::Cluster)),
        Ask::OpenTicket(_) | Ask::CloseTicket(_) | Ask::FindTicket(_) | Ask::Access(_) => {
            match caller.principal() {
                Principal::Member => Ok(()),
                Principal::Stranger(_) | Principal::Anonymous | Principal::User(_) => {
                    require(Need::Role(Role::Admin))
                }
            }
        }
        Ask::Backups => require(Need::Role(Role::Backup)),
        Ask::Mirroring(mirror) => require(Need::Read(Keys::Prefix(&mirror.keyspace, b""))),
        Ask::Deleting(prefix) => caller.permit_deletion(&prefix.keyspace, &prefix.key),
        Ask::Writes { keys, .. } => {
            require(Need::Role(Role::Transactions))?;
            let reads: Vec<_> =
                keys.iter().map(|name| Need::Read(Keys::One(&name.keyspace, &name.key))).collect();
            caller.permit("activity", &reads)
        }
        Ask::Disconnect { host, protocol, user } => {
            caller.permit("disconnect", &[Need::Role(Role::Cluster)])?;
            let (protocol, user) =
                (protocol.map_or("all", Protocol::name), user.as_deref().unwrap_or("any user"));
            caller.changed_cluster("disconnect", format!("{protocol} connections of {user} from {host}"));
            Ok(())
        }
    }
}

/// Authorizes an operator's request. Finishing an upgrade is audited, and so is reading the audit trail of keys.
pub fn permit_operator(caller: &Caller, request: &OperatorRequest) -> Result<(), Refusal> {
    match request {
        OperatorRequest::Release | OperatorRequest::RoundTrips | OperatorRequest::DatabaseOptions => {
            caller.permit("status", &[Need::Login])
        }
        OperatorRequest::FinishUpgrade { level, .. } => caller
            .permit("cluster", &[Need::Role(Role::Cluster)])
            .map(|()| caller.changed_cluster("cluster", format!("finish the upgrade to level {level}"))),
        OperatorRequest::Audit { trail, .. } => {
            caller.permit("audit", &[Need::Role(Role::Admin)])?;
            // Every page is audited, since a reader can begin at any cursor.
            if *trail == Trail::Keys {
                caller.changed_cluster("audit", "read the trail of keys");
            }
            Ok(())
        }
        OperatorRequest::Activity(ask) => permit_activity(caller, ask),
        OperatorRequest::Diagnostics | OperatorRequest::Survivor => {
            caller.permit("report", &[Need::Role(Role::Cluster)])
        }
    }
}

/// Decides on an erasure. It needs a role because every node rewrites its log. The keys are written to the audit trail
/// only if the erasure is refused.
pub fn permit_erasure(
    caller: &Caller,
    keyspace: &str,
    keys: &[Key],
    prefixes: &[Key],
) -> Result<(), Refusal> {
    caller.permit("erase", &[Need::Role(Role::Cluster)])?;
    let keys = keys.iter().map(|key| Keys::One(keyspace, key));
    let mut all = keys.chain(prefixes.iter().map(|prefix| Keys::Prefix(keyspace, prefix)));
    all.try_for_each(|keys| caller.require("erase", &[Need::Write(keys), Need::Read(keys)]))
}

/// The action and the detail text that the audit trail records for an erasure. They name only the keyspace, so that no
/// erased key stays in the trail.
pub fn erasure_change(keyspace: &str) -> (&'static str, String) {
    ("erase", format!("keys of {}", Keys::One(keyspace, &[]).keyspace()))
}

fn need_of(request: &AccessRequest, caller: &Caller) -> Need<'static> {
    match request {
        AccessRequest::WhoAmI
        | AccessRequest::SecurityStatus
        | AccessRequest::Report
        | AccessRequest::Standing
        | AccessRequest::Managers
        | AccessRequest::OwnPassword(_) => Need::Login,
        AccessRequest::SetManagers(_) => Need::Role(Role::Cluster),
        // Servers, and clients without a login, have every role except the administrator's. They must not get password
        // hashes, so the backup role is enough only for a real user.
        AccessRequest::Logins if caller.user().is_some() && !caller.is_relayed() => Need::Role(Role::Backup),
        AccessRequest::Clients
        | AccessRequest::Audit(_)
        | AccessRequest::Users
        | AccessRequest::Tokens
        | AccessRequest::Logins
        | AccessRequest::Former
        | AccessRequest::Change(_)
        | AccessRequest::Certs(_) => Need::Role(Role::Admin),
    }
}

/// The audit's detail for the end of a node's injected faults.
pub const HEALING: &str = "drop the messages of nodes []";

/// The audit's action and detail for a request that changes the cluster. `table` names the keyspaces.
pub fn change(request: &Request<'_>, table: Option<&Table>) -> Option<(&'static str, String)> {
    Some(match request {
        Request::EditKeyspace(id, edit) => {
            let known = table.and_then(|table| table.keyspaces.get(id));
            let name = known.map_or_else(|| format!("number {}", id.0), |keyspace| keyspace.name.clone());
            let detail = match edit {
                Edit::Seal(_) => format!("seal {name}"),
                Edit::Delete | Edit::DeleteSealed { .. } => format!("delete {name}"),
                Edit::Rename(new) | Edit::RenameSealed { name: new, .. } => format!("rename {name} to {new}"),
                Edit::AcceptLoss(seen) => format!("accept-loss {name} up to epoch {seen}"),
                Edit::Limit(limits) => format!("set {name}: {limits}"),
                Edit::Lead(node) => return Some(("cluster", format!("failover {name} to node {node}"))),
                Edit::Place(placement) => format!("set {name}: placement {placement}"),
                Edit::LostPops(lost_pops) => format!("set {name}: {lost_pops} lost pops"),
                Edit::Reads(reads) => format!("set {name}: {reads} reads"),
                Edit::MarkCopy { .. } => format!("make {name} a mirror's copy"),
                Edit::Promote(_) => format!("promote {name}"),
                Edit::Set(set) | Edit::Resize(set) => {
                    format!("set {name}: n {}, r {}, w {}, {}", set.n, set.r, set.w, set.durability)
                }
            };
            ("keyspace", detail)
        }
        Request::CreateKeyspace(name, _) => ("keyspace", format!("create {name}")),
        Request::Cluster(command) => {
            let detail = match command {
                ClusterCommand::Plan => return None,
                ClusterCommand::Stage(change) => format!("stage: {change}"),
                ClusterCommand::Balance { .. } => "stage: balance by load".to_owned(),
                ClusterCommand::Revert => "revert".to_owned(),
                ClusterCommand::Apply { epoch } => format!("apply the plan of epoch {epoch}"),
                ClusterCommand::Cancel => "cancel".to_owned(),
            };
            ("cluster", detail)
        }
        Request::Access(encoded) if AccessRequest::decode(encoded) == Ok(AccessRequest::Logins) => {
            ("backup", "users and tokens".to_owned())
        }
        Request::Erasure(request) => erasure_change(&request.as_ref().ok()?.first_part()?.keyspace),
        Request::Repair { begin: true, sector } => (
            "repair",
            sector.map_or_else(|| "all sectors".to_owned(), |sector| format!("sector {}", sector.0)),
        ),
        Request::Faults([]) => ("faults", HEALING.to_owned()),
        Request::Faults(drop_from) => {
            let nodes: Vec<u32> = drop_from.iter().map(|node| node.0).collect();
            ("faults", format!("drop the messages of nodes {nodes:?}"))
        }
        Request::Contact
        | Request::Table(_)
        | Request::Status
        | Request::Dump { .. }
        | Request::Hints
        | Request::Repair { begin: false, .. }
        | Request::Transfers
        | Request::Heat
        | Request::Figures(_)
        | Request::Dropped
        | Request::Data(..)
        | Request::Access(_)
        | Request::SelfReport { .. }
        | Request::StorageUse
        | Request::Supplement
        | Request::DatabasePlan
        | Request::HttpAddr
        | Request::Process => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::wire::codec::Reader;
    use gtstore_protocol::wire::field::Field;

    /// Catches a new `Action` that falls into a wildcard match arm, which Clippy misses for hidden variants. Handle the
    /// action in `effects` and in `Register::act` before adding it to the expected list here.
    #[test]
    fn the_action_of_every_tag_has_its_rights() {
        let action = |tag| Action::read(&mut Reader::new([&[tag][..], &[0; 64]].concat().into()), "action");
        let found: Vec<_> =
            (0..=u8::MAX).filter_map(|tag| Some((tag, effects(&action(tag).ok()?)))).collect();
        let (write, read, both) = ((true, false), (false, true), (true, true));
        let expected = [
            (0, write),
            (1, write),
            (2, both),
            (3, both),
            (4, both),
            (5, both),
            (6, read),
            (7, read),
            (8, both),
            (9, both),
            (10, read),
            (11, write),
        ];
        assert_eq!(found, expected);
    }
}
