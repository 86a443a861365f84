//! The error of a call: a kind that says whether a write was applied, and a message that says what failed, how
//! many replicas replied, and what to do next.

use crate::wire::client::v1;
use crate::wire::client::{
    Fault, Objection, Outcome, Provenance, Reason, Rejection, Retry, TraceStep, TransactionId,
    v1::collection_in,
};
use std::fmt;

/// How a call failed, and whether a write may have been applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ErrorKind {
    /// The cluster was unavailable and nothing was written: for example, too few owners or no server could be
    /// reached.
    Failed,
    /// The request was rejected; [`Error::text`] says why.
    Refused,
    /// A write that may or may not have been applied. Read the key before repeating it.
    Unknown,
    /// The write was not applied because the key has too many siblings or, in a strong keyspace, has changed since
    /// the context was read. Read it and write with its context.
    Conflict,
    /// A read that was not answered in time.
    Timeout,
    /// The call is invalid: over a limit, or with a bad keyspace, quorum or context. Repeating it cannot help.
    Usage,
}

/// The advice appended to an error when no server could be reached.
pub(crate) const CHECK_ADDRESS: &str = "; check that it runs and that the address is right";

/// A failed call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error {
    /// How the call failed.
    pub kind: ErrorKind,
    /// The reason of the last refusal, if there was one.
    pub reason: Option<Reason>,
    /// How many replicas replied, as reported by the server.
    pub answered: u8,
    /// How many of the replies in `answered` came from fallbacks, in place of unreachable owners.
    pub fallbacks: u8,
    /// The quorum, R or W; 0 if no coordinator reported it.
    pub needed: u8,
    /// The number of replicas, N; 0 if no coordinator reported it.
    pub slots: u8,
    /// What each node did, if a trace was requested and the server sent one.
    pub trace: Vec<TraceStep>,
    /// A message for people: what failed and what to do about it.
    pub text: String,
}

/// Whether the failed call was a read or a write, and whether the write may have been applied. That decides which kind
/// of error a server's refusal becomes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Intent {
    /// A call that writes no key.
    Read,
    /// A write of which no attempt can have been applied.
    WriteUnapplied,
    /// A write of which some attempt may have been applied.
    WriteMaybeApplied,
}

impl Error {
    /// Creates an error without a reason, replica counts or trace.
    #[must_use]
    pub fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        Self {
            kind,
            reason: None,
            answered: 0,
            fallbacks: 0,
            needed: 0,
            slots: 0,
            trace: Vec::new(),
            text: text.into(),
        }
    }

    /// The error for a server's refusal.
    #[doc(hidden)]
    pub fn refused(intent: Intent, reason: Rejection, by: &Provenance) -> Self {
        let is_usage = reason.fault() == Fault::Caller;
        let kind = match (intent, reason.outcome()) {
            (Intent::WriteMaybeApplied, _) | (Intent::WriteUnapplied, Outcome::Unknown) => ErrorKind::Unknown,
            (Intent::Read, Outcome::Unknown) => ErrorKind::Timeout,
            (Intent::Read, Outcome::Failed) if reason == Rejection::Expired => ErrorKind::Timeout,
            (Intent::Read | Intent::WriteUnapplied, Outcome::Conflict) => ErrorKind::Conflict,
            (Intent::Read | Intent::WriteUnapplied, Outcome::Failed) if is_usage => ErrorKind::Usage,
            (Intent::Read | Intent::WriteUnapplied, Outcome::Failed) => ErrorKind::Failed,
        };
        let text = match (intent, reason) {
            (_, Rejection::Held) => match TransactionId::in_trace(&by.trace) {
                Some(id) => format!(
                    "the prepared transaction {id} holds the key; nothing was changed; \
                     see `gtstore tx list`"
                ),
                None => reason.to_string(),
            },
            (Intent::Read, Rejection::WrongKind) => match collection_in(&by.trace) {
                Some((kind, command)) => {
                    format!("the key holds a Redis {kind}; read it through the Redis port, with {command}")
                }
                None => reason.to_string(),
            },
            (Intent::Read | Intent::WriteUnapplied, Rejection::NoQuorum)
                if by.slots > 0 && by.answered >= by.needed =>
            {
                let unwritten = if intent == Intent::Read { "" } else { "; nothing was written" };
                format!(
                    "too few of them can vouch for the key: one that may have lost writes waits for the owners that \
                     are down, and one with a stalled disk cannot vote{unwritten}; see `gtstore health`"
                )
            }
            (Intent::Read, Rejection::NoQuorum) => {
                "too few owners of the key could be reached; see `gtstore health`".to_owned()
            }
            (Intent::Read, Rejection::Unreadable { copies }) => {
                format!(
                    "{copies} of the copies cannot be read where they are, and the others are too few; \
                 ask for fewer with -r, and see `gtstore health`"
                )
            }
            (Intent::Read, Rejection::Unconfirmed) => {
                "too few owners answered in time; try again, or allow more time".to_owned()
            }
            (Intent::WriteMaybeApplied, _) if reason.outcome() == Outcome::Failed => format!(
                "an attempt went unanswered and its repeat was refused ({reason}); \
                 the write may or may not have happened; read the key before repeating it"
            ),
            (Intent::Read | Intent::WriteUnapplied | Intent::WriteMaybeApplied, _) => reason.to_string(),
        };
        let Provenance { answered, fallbacks, needed, slots, ref trace, .. } = *by;
        let trace = trace.clone();
        Self { kind, reason: Some(reason.into()), answered, fallbacks, needed, slots, trace, text }
    }

    /// Whether the same call may succeed a little later.
    #[doc(hidden)]
    pub fn may_pass(&self) -> bool {
        match self.kind {
            ErrorKind::Refused | ErrorKind::Usage | ErrorKind::Conflict => false,
            ErrorKind::Failed | ErrorKind::Unknown | ErrorKind::Timeout => self
                .reason
                .map(Rejection::from)
                .is_none_or(|reason| matches!(reason.retry(), Retry::Soon | Retry::WithTime)),
        }
    }

    /// The error when no server can be reached; `why` lists the servers tried.
    pub(crate) fn nobody_there(intent: Intent, why: &str) -> Self {
        let (kind, what) = match intent {
            Intent::Read => (ErrorKind::Failed, ""),
            Intent::WriteUnapplied => (ErrorKind::Failed, "; nothing was written"),
            Intent::WriteMaybeApplied => (
                ErrorKind::Unknown,
                "; the write was sent before and not answered: it may or may not have happened; \
                 read the key before repeating it",
            ),
        };
        Self::new(kind, format!("{why}{what}{CHECK_ADDRESS}"))
    }

    /// The error for a missed deadline; `last` describes the last failure before it.
    pub(crate) fn deadline(intent: Intent, last: Option<&str>) -> Self {
        let (kind, what) = match intent {
            Intent::Read => (ErrorKind::Timeout, "no answer in time"),
            Intent::WriteUnapplied => {
                (ErrorKind::Failed, "no node could take the write in time; nothing was written")
            }
            Intent::WriteMaybeApplied => (
                ErrorKind::Unknown,
                "the write was sent but not answered in time; it may or may not have happened; \
                 read the key before repeating it",
            ),
        };
        let text = match last {
            // The message leaves out that the call timed out, because the error's kind, which is printed before it,
            // says so.
            Some(last) if intent == Intent::Read => {
                format!("{last}; see `gtstore health`, or allow more time")
            }
            Some(last) => format!("{what}: {last}; see `gtstore health`"),
            None => format!("{what}; see `gtstore health`, or allow more time"),
        };
        Self::new(kind, text)
    }
}

impl Objection {
    /// Classifies an error that is a server's refusal. It reads the text, because [`Error`] is part of the stable API
    /// and cannot gain a field.
    #[must_use]
    pub fn of(error: &Error) -> Option<Self> {
        (error.kind == ErrorKind::Refused || v1::is_declined(&error.text)).then(|| Self::read(&error.text))
    }
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ErrorKind::Failed => "failed",
            ErrorKind::Refused => "refused",
            ErrorKind::Unknown => "outcome unknown",
            ErrorKind::Conflict => "conflict",
            ErrorKind::Timeout => "timed out",
            ErrorKind::Usage => "not accepted",
        })
    }
}

impl fmt::Display for Error {
    /// `failed: 1 of 3 replicas answered, 2 needed: too few owners ...; see ...`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.kind)?;
        if self.slots > 0 && self.answered >= self.needed && self.reason == Some(Reason::NoQuorum) {
            write!(f, "{} of {} replicas are up: ", self.answered, self.slots)?;
        } else if self.slots > 0
            && self.answered < self.needed
            && !self.reason.is_some_and(Reason::is_caller_fault)
        {
            write!(f, "{} of {} replicas answered, {} needed: ", self.answered, self.slots, self.needed)?;
        }
        f.write_str(&self.text)
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_quorum_says_how_many_answered_and_what_to_do() {
        let by = Provenance { answered: 1, needed: 2, slots: 3, ..Provenance::default() };
        let error = Error::refused(Intent::WriteUnapplied, Rejection::NoQuorum, &by);
        assert_eq!(error.kind, ErrorKind::Failed);
        assert_eq!(
            error.to_string(),
            "failed: 1 of 3 replicas answered, 2 needed: too few owners of the key could be \
             reached; nothing was written; see `gtstore health`"
        );
    }

    #[test]
    fn owners_that_are_up_and_do_not_vote_are_not_said_to_be_out_of_reach() {
        let by = Provenance { answered: 2, needed: 2, slots: 3, ..Provenance::default() };
        let text = Error::refused(Intent::Read, Rejection::NoQuorum, &by).to_string();
        assert!(text.starts_with("failed: 2 of 3 replicas are up: too few of them can vouch"), "{text}");
    }

    #[test]
    fn replicas_are_not_counted_where_their_number_is_not_the_cause() {
        for (reason, answered, begins) in [
            (Rejection::WrongKind, 2, "not accepted: the key holds a Redis"),
            (Rejection::Held, 1, "conflict: a prepared transaction holds"),
            (Rejection::Contended, 2, "failed: the request did not get its keys"),
        ] {
            let by = Provenance { answered, needed: 2, slots: 3, ..Provenance::default() };
            let text = Error::refused(Intent::WriteUnapplied, reason, &by).to_string();
            assert!(text.starts_with(begins), "{text}");
        }
    }

    #[test]
    fn a_refusal_after_an_unanswered_attempt_is_still_unknown() {
        let error = Error::refused(Intent::WriteMaybeApplied, Rejection::NoQuorum, &Provenance::default());
        assert_eq!(error.kind, ErrorKind::Unknown);
    }

    #[test]
    fn a_limit_is_the_callers_to_mend() {
        let error = Error::refused(
            Intent::WriteUnapplied,
            Rejection::KeyTooLong { max: 1024 },
            &Provenance::default(),
        );
        assert_eq!(error.kind, ErrorKind::Usage);
        assert!(error.to_string().contains("1024 bytes"));
    }
}
