//! The Redis protocol as bytes: requests in, replies out.
//!
//! Source: the Redis serialization protocol specification. A request is a flat array of strings, so the decoder does
//! not recurse, and nested input is an error.

mod decoder;
mod encoder;
pub mod inline;
#[cfg(test)]
mod tests;

pub use decoder::{Decoder, Fault, Words};
pub use encoder::{Protocol, encode, encode_push};
