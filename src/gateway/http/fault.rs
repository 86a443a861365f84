//! Reasons why received bytes cannot be taken as a request.

/// Why bytes are no request that can be answered. What follows on the connection cannot be read: it
/// ends with the answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fault {
    /// The status to answer with.
    pub status: u16,
    /// What is wrong, in words.
    pub what: &'static str,
}

impl Fault {
    /// The body is over its cap.
    pub const BODY_TOO_LARGE: Fault = Fault { status: 413, what: "the body is over the limit of 2 MiB" };
    /// The head is over its cap.
    pub const HEAD_TOO_LARGE: Fault =
        Fault { status: 431, what: "the headers are over the limit of 16 KiB, or more than 64" };
    /// All connections together hold too much for another body.
    pub const NO_ROOM: Fault = Fault { status: 429, what: "other requests fill the memory for them" };
    /// The request did not come to its end in time.
    pub const TOO_SLOW: Fault = Fault { status: 408, what: "the request did not come in time" };

    /// Bytes that make no sense.
    #[must_use]
    pub const fn bad(what: &'static str) -> Self {
        Self { status: 400, what }
    }
}
