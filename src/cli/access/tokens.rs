//! `token create` and `list`. A token is generated in this process, and only its digest is sent to the manager.

use super::users::{caller, own_name};
use super::{ask, change, random_bits, unexpected};
use crate::exit::CommandResult;
use crate::options::Format;
use crate::output::{Output, object};
use gtstore_access::admin::{AccessReply, AccessRequest, Change, TokenInfo};
use gtstore_access::{Digest, Token};
use gtstore_admin::access::json_token;
use gtstore_client::{Store, Target};
use gtstore_protocol::text::{human_span, utc};
use gtstore_server::console::say;
use serde_json::Value;
use std::io::Write;

/// `token create [USER]`. Standard output has the token alone, so that a script can capture it.
pub(crate) fn create(
    store: &mut Store,
    out: &mut Output<'_>,
    (user, note): (Option<&str>, &str),
    lifetime_ms: Option<u64>,
) -> CommandResult {
    let user = user.map_or_else(|| own_name(&caller(store)?), |user| Ok(user.to_owned()))?;
    let secret = Token::secret([random_bits()?, random_bits()?]);
    let digest = Digest::of(&secret);
    let changed =
        change(store, Change::AddToken { digest, user: user.clone(), note: note.to_owned(), lifetime_ms })?;
    if out.format == Format::Json {
        let mut fields =
            object([("token", secret.expose().into()), ("id", digest.id().into()), ("user", user.into())]);
        fields.extend(changed.json());
        return out.json(fields);
    }
    if out.format == Format::Table {
        let ends = lifetime_ms
            .map_or("never expires".to_owned(), |ms| format!("expires in {}", human_span(ms / 1000)));
        say(format!("The token {} of {user} {ends}. It is shown only this once:", digest.id()));
    }
    Ok(writeln!(out, "{}", secret.expose())?)
}

pub(crate) fn list(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let reply = ask(store, &Target::Manager, &AccessRequest::Tokens)?;
    let AccessReply::Tokens(tokens) = reply else { return Err(unexpected()) };
    if out.format == Format::Json {
        return out.json(tokens.into_iter().map(json_token).collect::<Value>());
    }
    let row = |token: TokenInfo| {
        let expires = token.expires.map_or("never".to_owned(), |expires| utc(expires.0));
        vec![token.id, token.user, utc(token.created.0), expires, token.note]
    };
    let headings = ["Id", "User", "Created", "Expires", "Note"];
    out.rows(&headings, &[], tokens.into_iter().map(row).collect())
}
