//! Users, tokens, clients and certificates: the JSON forms and input checks that the command line and HTTP share.

use super::json::object;
use super::names::Names;
use crate::limits::PASSWORD_CHARS_MIN;
use gtstore_access::admin::{Standing, TokenInfo, UserInfo};
use gtstore_access::certs::Invitation;
use gtstore_access::lately::Unready;
use gtstore_protocol::certificate::Holder;
use gtstore_protocol::limits::access::PASSWORD_BYTES_MAX;
use gtstore_protocol::text::utc;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::certs::CertsReply;
use serde_json::{Map, Value};

/// One line of `certs list`.
pub struct Record {
    pub id: Holder,
    pub name: String,
    pub is_member: Option<bool>,
    pub state: &'static str,
    pub ends: Option<WallMs>,
    /// For an invitation that several nodes share, how many more nodes may use it.
    pub uses_left: Option<usize>,
    /// Whether this is a standing invitation, which a node may use again. `name` then holds the pattern that the names
    /// of such nodes must match.
    pub is_standing: bool,
}

impl Record {
    /// The record's columns, each with its name in JSON.
    pub fn fields(&self) -> [(&'static str, Option<String>); 5] {
        [
            ("name", Some(self.name.clone()).filter(|name| !name.is_empty())),
            ("kind", self.is_member.map(|is_member| kind(is_member).to_owned())),
            ("state", Some(self.state.to_owned())),
            ("ends", self.ends.map(date)),
            ("id", Some(self.id.to_string())),
        ]
    }

    pub fn json(&self, names: &Names) -> Map<String, Value> {
        let mut json = object(self.fields().map(|(name, text)| (name, text.into())));
        json.insert("uses_left".to_owned(), self.uses_left.into());
        json.insert("node".to_owned(), names.held_by(self.id).last().map(|node| node.0).into());
        json
    }
}

/// Converts the manager's reply into one list of records: the issued certificates, then the invitations, then the
/// revocations.
pub fn records(reply: CertsReply, now: WallMs) -> Vec<Record> {
    let issued = reply.issued.into_iter().map(|issued| Record {
        id: issued.holder,
        name: issued.name,
        is_member: Some(issued.is_member),
        state: match (issued.ends <= now, issued.must_renew) {
            (true, _) => "ended",
            (false, true) => "renewing",
            (false, false) => "valid",
        },
        ends: Some(issued.ends),
        uses_left: None,
        is_standing: false,
    });
    let invited = reply.invited.chunk_by(|one, other| one.digest == other.digest).map(|uses| Record {
        id: uses[0].holder(),
        name: uses[0].name().to_owned(),
        is_member: Some(uses[0].terms.is_member),
        state: "invited",
        ends: Some(uses[0].expires),
        uses_left: uses[0].is_shared().then(|| uses.iter().filter(|it| it.used_by.is_none()).count()),
        is_standing: uses[0].pattern().is_some(),
    });
    let revoked = reply.revoked.into_iter().map(|revoked| Record {
        id: revoked.id,
        name: revoked.name,
        is_member: None,
        state: "revoked",
        ends: revoked.ends,
        uses_left: None,
        is_standing: false,
    });
    issued.chain(invited).chain(revoked).collect()
}

/// The word for a certificate's kind: a server's or a user's.
pub fn kind(is_member: bool) -> &'static str {
    if is_member { "server" } else { "user" }
}

/// A time to the second, as `2027-03-01T12:00:00Z`.
pub fn date(time: WallMs) -> String {
    utc(time.0 / 1000 * 1000).replace(".000Z", "Z")
}

pub fn texts<T: ToString>(items: &[T]) -> Vec<String> {
    items.iter().map(T::to_string).collect()
}

pub fn json_user(user: &UserInfo) -> Map<String, Value> {
    object([
        ("user", user.name.clone().into()),
        ("password", user.has_password.into()),
        ("roles", texts(&user.rights.roles).into()),
        ("read", texts(&user.rights.read).into()),
        ("write", texts(&user.rights.write).into()),
        ("requests_per_s", user.limits.requests_per_s.into()),
        ("bytes_per_s", user.limits.bytes_per_s.into()),
    ])
}

pub fn json_token(token: TokenInfo) -> Map<String, Value> {
    object([
        ("id", token.id.into()),
        ("user", token.user.into()),
        ("created", utc(token.created.0).into()),
        ("expires", token.expires.map(|expires| utc(expires.0)).into()),
        ("note", token.note.into()),
    ])
}

pub fn json_client(client: &Unready) -> Value {
    Value::Object(object([
        ("address", client.host.clone().into()),
        ("protocol", client.protocol.clone().into()),
        ("anonymous", client.is_anonymous.into()),
        ("plain", client.is_plain.into()),
        ("idle_ms", client.idle_ms.into()),
        ("connected", client.is_connected.into()),
    ]))
}

pub fn json_standing(standing: &Standing, servers: Value) -> Map<String, Value> {
    object([
        ("mode", standing.mode.name().into()),
        ("allow_plain", standing.mode.allows_plain().into()),
        ("version", standing.version.number.into()),
        ("audited", standing.audited.clone().into()),
        ("servers", servers),
    ])
}

/// A new invitation, with its secret. If several nodes may use the invitation, `nodes` is their number.
pub fn json_invitation(invitation: &Invitation, name: &str, nodes: Option<u16>) -> Map<String, Value> {
    object([
        ("invitation", invitation.text().expose().into()),
        ("name", name.into()),
        ("kind", kind(invitation.is_member).into()),
        ("id", invitation.holder().to_string().into()),
        ("uses", nodes.unwrap_or(1).into()),
    ])
}

/// Checks that a new password is UTF-8 of a valid length, and returns it as text.
pub fn check_password(bytes: &[u8]) -> Result<&str, String> {
    let fits = |text: &&str| text.len() <= PASSWORD_BYTES_MAX && text.chars().count() >= PASSWORD_CHARS_MIN;
    str::from_utf8(bytes).ok().filter(fits).ok_or_else(|| {
        let rule =
            format!("at least {PASSWORD_CHARS_MIN} characters, and at most {PASSWORD_BYTES_MAX} bytes");
        format!("a password is text of {rule}; nothing was changed")
    })
}

/// A token's id in lower case. The error does not repeat the text, which may be the token itself.
pub fn check_token_id(id: &str) -> Result<String, &'static str> {
    let is_id = id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id.then(|| id.to_ascii_lowercase()).ok_or("a token's id has 12 hex digits; see 'gtstore token list'")
}
