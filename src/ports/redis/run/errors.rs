//! The error replies for what the cluster refuses.
//!
//! Clients act on an error's first word. They repeat a command after `TRYAGAIN` or `CLUSTERDOWN`, so those words are
//! only for commands that have certainly had no effect.

use gtstore_protocol::limits::REDIS_TRANSACTION_KEYS_MAX;
use gtstore_protocol::wire::client::Rejection;
use gtstore_values::commands::KEYSPACE_FULL;
use gtstore_values::reply::{Fate, Reply};
pub(super) use gtstore_values::single_key::REPLY_LOST;

/// The error for an answer that does not fit this node's request.
pub(super) const UNEXPECTED: Reply =
    Fate::Unknown.fixed_error("ERR outcome unknown: a node gave an unexpected answer; upgrade all servers");
pub(super) const NO_TIME: Reply = Fate::Transient.fixed_error(
    "TRYAGAIN the cluster's time is not known, because too few clocks answer and agree; nothing was changed; see \
     `gtstore health`",
);
pub(super) const CONTENDED: Reply = Fate::Transient
    .fixed_error("TRYAGAIN the keys were changed by other clients during every attempt; nothing was changed");
pub(super) const UNUSABLE: Reply = Fate::Transient
    .fixed_error("TRYAGAIN a key was locked or moving during every attempt; nothing was changed");
/// The error for a command that takes too long to fetch its keys. A replica was slow, or a script discovers many keys
/// one by one, each of which takes a round trip.
pub(super) const TOO_MANY_ROUNDS: Reply = Fate::Transient.fixed_error(
    "TRYAGAIN the keys could not be fetched from their owners within four seconds; nothing was changed; if this \
     recurs, use fewer keys, declare them, or give them one hash tag",
);

pub(super) const WATCH_LOST: Reply = Reply::fixed_error(
    "EXECABORT Transaction discarded because the database was replaced after WATCH, as by a large FLUSHDB; try again",
);

pub(super) const FLUSH_UNKNOWN: Reply = Fate::Unknown.fixed_error(
    "ERR outcome unknown: the manager has not confirmed the flush, and may yet carry it out; the database takes \
     no writes until that is decided; see `gtstore health`",
);

/// The reply for a refusal.
pub(super) fn refusal(reason: Rejection) -> Reply {
    let (fate, word) = match reason {
        Rejection::WrongKind => return Reply::WRONG_TYPE,
        Rejection::KeyspaceFull => return KEYSPACE_FULL,
        Rejection::TransactionTooLarge => {
            return Reply::error(format!(
                "ERR too large for one atomic step, which has at most {REDIS_TRANSACTION_KEYS_MAX} keys, and the \
                 keyspace's --max-value-bytes of commands or new values, counting each key twice and 70 bytes more; \
                 nothing was changed; split it, or use a pipeline without MULTI"
            ));
        }
        Rejection::ValueTooLarge { max } => {
            return Reply::error(format!(
                "ERR the command is over the limit of {max} bytes, counting 4 more for each word; nothing was changed"
            ));
        }
        Rejection::UnknownKeyspace => {
            return Reply::fixed_error(
                "ERR the database's keyspace does not exist. A numbered one is created at its first use, which needs \
                 the manager, and room below the limit on keyspaces; see `gtstore health` and `gtstore keyspace list`",
            );
        }
        Rejection::Unconfirmed => (Fate::Unknown, "ERR outcome unknown:"),
        Rejection::Contended
        | Rejection::Sealed
        | Rejection::Held
        | Rejection::WrongClock
        | Rejection::Overloaded
        | Rejection::Expired
        | Rejection::Stopping
        | Rejection::OverLimit => (Fate::Transient, "TRYAGAIN"),
        Rejection::NotServing { .. }
        | Rejection::NoQuorum
        | Rejection::NotOwner(_)
        | Rejection::Unreadable { .. } => (Fate::Transient, "CLUSTERDOWN"),
        // This state does not end by itself, so a blocked command fails instead of waiting.
        Rejection::MajorityLost => (Fate::Refused, "CLUSTERDOWN"),
        Rejection::ReadOnly => (Fate::Refused, "READONLY"),
        Rejection::DiskFull { .. } | Rejection::OutOfMemory | Rejection::HintsFull => (Fate::Refused, "OOM"),
        Rejection::EmptyKey
        | Rejection::KeyTooLong { .. }
        | Rejection::TooManySiblings { .. }
        | Rejection::ForeignContext
        | Rejection::HistoryFull { .. }
        | Rejection::BadQuorum { .. }
        | Rejection::Changed
        | Rejection::NotStrong
        | Rejection::BadCommand
        | Rejection::ReservedKey
        | Rejection::NotOnDataPath => (Fate::Refused, "ERR"),
    };
    fate.error(format!("{word} {reason}"))
}

/// The error reply for a command that writes its keys one by one, and was refused after it may have written some.
pub(super) fn partly_done(reason: Rejection) -> Reply {
    Fate::Unknown.error(format!(
        "ERR outcome unknown: the command may have changed some of its keys; for another, {reason}"
    ))
}

/// The reply for a command that an eventual keyspace cannot carry out.
pub(super) fn needs_strong(name: &str) -> Reply {
    Reply::error(format!(
        "ERR '{name}' needs a strong keyspace, and the selected one is eventual; SELECT a numbered database, or a \
         keyspace made with `gtstore keyspace create NAME --strong`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_that_leaves_the_outcome_open_has_the_code_for_that() {
        let unreadable = gtstore_values::single_key::decode_replies(b"\xf0"[..].into()).next().unwrap();
        let partly = partly_done(Rejection::NoQuorum);
        for reply in [REPLY_LOST, UNEXPECTED, refusal(Rejection::Unconfirmed), partly, unreadable] {
            let Reply::Error(error) = reply else { panic!("{reply:?}") };
            assert!(
                error.fate == Fate::Unknown && error.text.starts_with("ERR outcome unknown"),
                "{error:?}"
            );
        }
        for reply in [NO_TIME, CONTENDED, refusal(Rejection::NoQuorum), refusal(Rejection::Overloaded)] {
            assert_eq!(reply.fate(), Some(Fate::Transient), "{reply:?}");
        }
    }
}
