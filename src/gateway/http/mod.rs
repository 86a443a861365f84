//! HTTP/1.1 as bytes: requests in, responses out.
//!
//! Pure translation. It knows nothing of keys and clusters, and must never panic on, nor allocate
//! for, what it has not checked against a cap. [`Decoder`] is fed by `shell::net`, which also writes
//! what [`Response::write`] gives; the requests between the two are answered by
//! [`Gateway`](super::Gateway).
//!
//! A connection has one request in hand at a time: the next one waits in the decoder until the
//! answer is out, so that answers are in order, and a connection holds one request at most.
//!
//! What two readers could understand in two ways is refused (RFC 9112, section 11.2, "request
//! smuggling"): two lengths, a length beside chunks, folded headers, a line that ends without its
//! carriage return, a second `Host`.

mod chunks;
mod decoder;
mod fault;
mod request;
mod response;
#[cfg(test)]
mod tests;
mod uri;

pub use decoder::{Decoder, Part};
pub use fault::Fault;
pub use request::{Header, Method, Request};
pub use response::Response;
pub use uri::{decoded, encoded, pairs};
