//! Encodes newer requests, results and refusals as the released messages of protocol 1, and decodes them again.
//!
//! Programs match on the enums of the client protocol, so those cannot gain variants. Later additions are therefore
//! sent as values that would otherwise be invalid, and only this module knows the mapping. Other code matches on
//! [`Request`], [`Payload`], [`KeyResult`], [`Rejection`](super::Rejection) and [`Objection`], which have a variant for
//! each addition.
//!
//! | meaning | travels as |
//! |---|---|
//! | a command or a transaction | a put with quorum 255, so it is routed, forwarded and retried like any write |
//! | their results, and the replies to Redis commands | "found", with values that have no dot |
//! | a strong key's version | the stamp of a context whose only actor is node 0 |
//! | a keyspace's edit | a command without a key, to the manager |
//! | a request about access, an erasure, a node's report or the HTTP port | a dump of a keyspace with an invalid name |
//! | their replies | a value that was found, a table, a table, and the only key of a dump |
//! | later refusals | older ones with impossible numbers, and with details as dots in the trace |
//! | why another request or a dial has failed | fixed words in the error's text |
//!
//! Add nothing here. A new message takes a new kind number behind a capability bit.

mod refusals;
mod replies;
mod requests;
mod results;
#[cfg(test)]
mod tests;
mod texts;

pub(crate) use refusals::collection_in;
pub use replies::{access_reply, access_reply_in, http_addr_in, http_addr_reply};
pub use requests::{Payload, QUORUM_MAX, Request, access_request, http_addr_request};
pub use results::{KeyResult, RedisReplies};
pub use texts::{
    Denial, Denied, LACKS_RIGHT, NO_MAJORITY, Objection, TAKING_OVER, acting_in, denials, is_declined,
    stands_by,
};
