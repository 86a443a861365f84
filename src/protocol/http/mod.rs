//! The HTTP/1.1 codec: requests in, responses out.
//!
//! It knows nothing of keys and clusters. It must never panic on input, nor allocate for a length it has not
//! checked against a cap. `gtstore-net` feeds the [`Decoder`] and sends the output of [`Response::write`];
//! `Gateway` handles the requests.
//!
//! A connection has one request in flight. The next waits in the decoder until the response is sent, which keeps
//! responses in order and bounds memory.
//!
//! Ambiguous requests are refused (RFC 9112, section 11.2, "request smuggling"): two lengths, a length with
//! chunks, folded headers, a bare line feed, a second `Host`.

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
