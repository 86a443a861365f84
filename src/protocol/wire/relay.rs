//! Messages by which a manager relays to a node the Redis commands that it has received over HTTP. They need the
//! capability [`LEVELS`](super::hello::LEVELS).
//!
//! Both directions carry the JSON of `POST /v1/redis`, which is stable, so the route has no second format.

use super::field::{Clipped, Max, Optional, Shared};
use super::layout::{enums, messages, structs};
use crate::limits::tls::LOGIN_NAME_BYTES_MAX;
use crate::limits::{HTTP_BODY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, PEER_BODY_BYTES_MAX, TEXT_BYTES_MAX};
use bytes::Bytes;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RelayRequest {
    Redis(Posted),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RelayReply {
    Redis(Served),
}

/// An HTTP request whose rights have been checked and audited.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Posted {
    /// The user whose rights apply to scripts in the request; `None` without a login.
    pub user: Option<String>,
    pub keyspace: String,
    pub body: Bytes,
}

/// The HTTP response to a relayed request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Served {
    Json(Bytes),
    Problem { status: u16, code: String, detail: String },
}

impl Served {
    #[must_use]
    pub fn problem(status: u16, code: &str, detail: impl Into<String>) -> Self {
        Self::Problem { status, code: code.to_owned(), detail: detail.into() }
    }
}

messages! {
    RelayRequest {
        0xbe => Redis(posted),
    }
    RelayReply {
        0xbf => Redis(served),
    }
}

structs! {
    Posted {
        user: Optional<Max<LOGIN_NAME_BYTES_MAX>>, keyspace: Max<KEYSPACE_NAME_BYTES_MAX>,
        body: Shared<HTTP_BODY_BYTES_MAX>,
    }
}

enums! {
    Served, "response" {
        1 => Json(body: Shared<PEER_BODY_BYTES_MAX>),
        2 => Problem { status, code: Clipped<TEXT_BYTES_MAX>, detail: Clipped<TEXT_BYTES_MAX> },
    }
}
