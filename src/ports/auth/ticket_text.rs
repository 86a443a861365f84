//! A ticket's text, and the login that is encrypted with it.
//!
//! Only the browser keeps the text, and only servers keep the encrypted login. Neither reveals the password alone.
//!
//! A ticket is not signed, because a key that all servers share would let any node make an administrator's ticket.

use super::login::login_in_header;
use bytes::Bytes;
use gtstore_protocol::certificate::Fingerprint;
use gtstore_protocol::http::{Header, Request};
use gtstore_protocol::limits::activity::SEALED_LOGIN_BYTES_MAX;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::activity::TicketId;
use gtstore_protocol::wire::hello::Login;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

const PREFIX: &str = "gtsw_";

/// A new ticket.
pub(crate) struct Issued {
    pub(crate) id: TicketId,
    pub(crate) text: Secret,
    /// The `Authorization` header of the login, encrypted.
    pub(crate) sealed: Bytes,
}

/// Makes a ticket from 256 random bits, for the login in an `Authorization` header. Returns `None` if the header is too
/// long.
pub(crate) fn issue_ticket(issuer: u32, random: [u128; 2], header: &Secret) -> Option<Issued> {
    let text = Secret::new(format!("{PREFIX}{issuer:08x}{:032x}{:032x}", random[0], random[1]));
    let mut sealed = header.expose().as_bytes().to_vec();
    key_of(&text)?.seal_in_place_append_tag(nonce(), Aad::empty(), &mut sealed).ok()?;
    let id = TicketId { issuer, digest: Fingerprint::of(text.expose().as_bytes()) };
    (sealed.len() <= SEALED_LOGIN_BYTES_MAX).then(|| Issued { id, text, sealed: sealed.into() })
}

/// The ticket that a request shows, valid or not.
pub(crate) fn ticket_shown_by(request: &Request) -> Option<TicketId> {
    let header = request.header(Header::Authorization)?;
    ticket_in(&login_in_header(&Secret::new(String::from_utf8_lossy(&header)))?)
}

pub(super) fn ticket_in(login: &Login) -> Option<TicketId> {
    let Login::Token(text) = login else { return None };
    let issuer = u32::from_str_radix(text.expose().strip_prefix(PREFIX)?.get(..8)?, 16).ok()?;
    Some(TicketId { issuer, digest: Fingerprint::of(text.expose().as_bytes()) })
}

/// The login that a ticket stands for; `None` if `sealed` was not made with this ticket.
pub(super) fn unseal(ticket: &Login, sealed: &[u8]) -> Option<Login> {
    let Login::Token(text) = ticket else { return None };
    let mut bytes = sealed.to_vec();
    let header = key_of(text)?.open_in_place(nonce(), Aad::empty(), &mut bytes).ok()?;
    login_in_header(&Secret::new(String::from_utf8_lossy(header)))
}

/// The key is an HMAC, so that it cannot be derived from the digest in the ticket's id.
fn key_of(text: &Secret) -> Option<LessSafeKey> {
    let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, PREFIX.as_bytes()), text.expose().as_bytes());
    UnboundKey::new(&CHACHA20_POLY1305, key.as_ref()).ok().map(LessSafeKey::new)
}

/// A constant nonce is safe, because each key encrypts one message.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}
