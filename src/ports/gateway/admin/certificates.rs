//! The handlers for certificates and invitations.

use super::actions::with_random;
use super::fields::Fields;
use super::{Given, ask, mismatch};
use crate::gateway::keys::respond;
use crate::gateway::problem::{problem, wrong};
use crate::gateway::{Answered, Next};
use crate::limits::INVITATION_MS;
use gtstore_access::admin::{AccessReply, AccessRequest, Reach};
use gtstore_access::certs::{Invitation, check_terms};
use gtstore_admin::access::{json_invitation, records};
use gtstore_admin::names::Names;
use gtstore_protocol::http::Response;
use gtstore_protocol::limits::certs::{HOSTS_MAX, MEMBER_VALID_MS, USER_VALID_MS};
use gtstore_protocol::limits::{ADDR_BYTES_MAX, MANAGERS_MAX};
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::certs::{CertsReply, CertsRequest, SHARED_NAME, Terms};
use gtstore_protocol::wire::client::ClusterStatus;
use serde_json::{Value, json};

pub(super) fn list(_: &mut Given) -> Answered {
    ask_certs(CertsRequest::List, respond_with_records)
}

pub(super) fn renew(_: &mut Given) -> Answered {
    ask_certs(CertsRequest::Renew, respond_with_records)
}

pub(super) fn revoke(given: &mut Given) -> Answered {
    let id = given.name.parse().map_err(|_| wrong("a certificate's id has 32 hex digits"))?;
    ask(&AccessRequest::Certs(CertsRequest::Revoke(id)), |_, now, reply| {
        let AccessReply::Certs { reply, version } = reply else { return Err(mismatch()) };
        super::once_spread(version, now.mono, respond_with_records(reply, now.wall))
    })
}

pub(super) fn invite(Given { fields, host, .. }: &mut Given) -> Answered {
    let (terms, count) = terms(fields)?;
    let within_ms = fields.positive("expires_ms")?.unwrap_or(INVITATION_MS);
    let at: Vec<String> = fields.list("at", MANAGERS_MAX)?.unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_graphic() && byte != b',';
    if !at
        .iter()
        .all(|addr| addr.len() <= ADDR_BYTES_MAX && addr.bytes().all(is_plain) && host_of(addr) != addr)
    {
        return Err(wrong("each address in at is HOST:PORT"));
    }
    let go_on = move |managers| {
        ask_certs(CertsRequest::List, move |reply, _| {
            let text = "the manager cannot sign certificates: its --tls directory has no CA from `gtstore certs init`";
            let authority = reply.authority.ok_or_else(|| problem(409, "conflict", text))?;
            with_random(move |random| {
                let mut chance = [0; 32];
                chance.copy_from_slice(random.map(u128::to_le_bytes).as_flattened());
                record(Invitation::new(terms.is_member, authority, managers, chance), terms, count, within_ms)
            })
        })
    };
    if at.is_empty() { ask_addrs(host.take(), go_on) } else { go_on(at) }
}

/// Reads which certificate is asked for, and the number of nodes if several share the invitation.
fn terms(fields: &mut Fields) -> Result<(Terms, Option<u16>), Response> {
    let (kind, count) = (fields.text("kind")?, fields.positive("count")?);
    let (name, is_member) = match (kind.as_deref(), fields.text("name")?, count) {
        (Some("user"), Some(name), None) => (name, false),
        (Some("node"), Some(name), None) => (name, true),
        (Some("nodes"), None, Some(_)) => (SHARED_NAME.to_owned(), true),
        _ => return Err(wrong("kind is user or node with a name, or nodes with a count")),
    };
    let valid_ms =
        fields.positive("valid_ms")?.unwrap_or(if is_member { MEMBER_VALID_MS } else { USER_VALID_MS });
    let hosts =
        fields.list::<String>("hosts", HOSTS_MAX)?.iter().flatten().map(|it| it.to_lowercase()).collect();
    let terms = Terms { name, is_member, hosts, valid_ms };
    check_terms(&terms).map(|()| (terms, count)).map_err(|why| wrong(&why))
}

fn record(mut invitation: Invitation, terms: Terms, count: Option<u16>, within_ms: u64) -> Answered {
    invitation.is_shared = count.is_some();
    let (digest, mut body) = (invitation.digest(), json_invitation(&invitation, &terms.name, count));
    body.insert("expires_ms".to_owned(), within_ms.into());
    body.insert("managers".to_owned(), invitation.managers.into());
    let request = match count {
        Some(count) => CertsRequest::InviteNodes { digest, terms, within_ms, count },
        None => CertsRequest::Invite { digest, terms, within_ms },
    };
    ask_certs(request, |_, _| respond(body))
}

/// Continues with the managers' native addresses. A sole manager that advertises no name is assumed to be at this
/// request's `Host`.
fn ask_addrs(host: Option<String>, then: impl FnOnce(Vec<String>) -> Answered + Send + 'static) -> Answered {
    ask(&AccessRequest::Managers, |_, _, reply| {
        let AccessReply::Managers(group) = reply else { return Err(mismatch()) };
        if group.decree > 0 {
            return then(group.managers.into_iter().map(|manager| manager.addr).collect());
        }
        ask(&AccessRequest::Certs(CertsRequest::Reach), |gateway, _, reply| {
            let AccessReply::Reach(reach) = reply else { return Err(mismatch()) };
            let bound = gateway.options.seeds.first().cloned().unwrap_or_default();
            then(vec![match (reach, host.zip(bound.rsplit(':').next())) {
                (Reach::At(addr), _) => addr,
                (Reach::Unnamed, Some((host, port))) => format!("{}:{port}", host_of(&host)),
                (Reach::Unnamed, None) | (Reach::Loopback, _) => bound,
            }])
        })
    })
}

fn ask_certs(
    request: CertsRequest,
    then: impl FnOnce(CertsReply, WallMs) -> Answered + Send + 'static,
) -> Answered {
    ask(&AccessRequest::Certs(request), |_, now, reply| {
        if let AccessReply::Certs { reply, .. } = reply { then(reply, now.wall) } else { Err(mismatch()) }
    })
}

/// Responds with the records of certificates, ordered by expiry, with the revoked ones last.
fn respond_with_records(reply: CertsReply, now: WallMs) -> Answered {
    Next::with_caller(move |caller| {
        let names = Names::new(caller.map_or(&[], |caller| caller.list().names()), &ClusterStatus::default());
        let (can_sign, mut records) = (reply.authority.is_some(), records(reply, now));
        records.sort_by_key(|record| (record.state == "revoked", record.ends));
        let records: Value = records.iter().map(|record| record.json(&names)).collect();
        respond(json!({ "can_sign": can_sign, "certificates": records }))
    })
}
