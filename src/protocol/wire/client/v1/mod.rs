//! How meanings that came later travel in the messages of protocol 1.

mod refusals;

pub(crate) use refusals::collection_in;
