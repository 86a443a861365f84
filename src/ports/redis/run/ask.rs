//! One request to the local node, before it has an id, and its answer.

use super::io::Database;
use super::task::TaskContext;
use bytes::Bytes;
use gtstore_protocol::limits::{KEY_BYTES_MAX, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::types::{Key, NodeId};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::client::{
    Action, Command, Condition, DataResult, KeyResult, Op, Rejection, Status, Transaction, TransactionCall,
    TransactionReply,
};
use gtstore_protocol::wire::local::{Flushed, KeyPage};
use gtstore_protocol::wire::peer::{KeyFilter, Position};
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{EMPTY_KEY, Seen};

#[derive(Clone, Debug)]
pub(super) struct Ask {
    pub(super) database: Database,
    /// The key as it is stored; empty for a transaction, a scan, a flush or a failover.
    pub(super) key: Key,
    pub(super) what: What,
}

#[derive(Clone, Debug)]
pub(super) enum What {
    Get {
        is_of_one_copy: bool,
    },
    Put {
        content: Content,
        context: Option<Box<Context>>,
        ttl_ms: Option<u64>,
    },
    /// An encoded command or transaction, and the other databases that it names.
    Command {
        encoded: Bytes,
        writes: bool,
        others: Vec<Database>,
    },
    /// An encoded command for a reserved key, which no client has named.
    Reserved {
        encoded: Bytes,
        writes: bool,
    },
    Scan {
        from: Position,
        /// The page may leave out the keys that do not pass this.
        filter: KeyFilter,
        count: u16,
        with_expired: bool,
    },
    /// An encoded read for a reserved key, which is sent once. After a refusal the request becomes `otherwise`, in the
    /// time that is left.
    Shortcut {
        encoded: Bytes,
        otherwise: Box<Ask>,
    },
    /// Replace the database's keyspace by an empty one.
    Flush,
    /// Make another node than this one the database's leader.
    Failover {
        from: NodeId,
    },
}

/// The commands for one key in [`Ask::atomic`].
#[derive(Debug)]
pub(super) struct KeyCommands<'a> {
    pub(super) database: &'a Database,
    pub(super) key: &'a Key,
    pub(super) action: Action,
}

/// The answer to an [`Ask`] that was not refused.
#[derive(Debug)]
pub(super) enum Answer {
    Data(DataResult),
    Page(KeyPage),
    Flushed(Flushed),
    /// The finished reply to a failover, or to commands that a task has sent to a single leader. It is `None` if those
    /// cannot be executed that way.
    Run(Option<Reply>),
}

/// The outcome of the commands for one key, or of those for all keys of a transaction.
#[derive(Debug)]
pub(super) enum Ran {
    /// The encoded replies of each key.
    Replies(Vec<Bytes>),
    /// Nothing was changed, because the key with this index has changed since it was read, or its condition has failed.
    Unmet(u16),
    /// Nothing was changed, because the commands for one key have exceeded a limit, or their share of the transaction's
    /// budget for work and replies.
    OverShare,
    /// Nothing was changed, because all replies together do not fit a transaction.
    TooManyReplies,
}

impl Ask {
    pub(super) fn new(database: &Database, key: &Key, what: What) -> Self {
        Self { database: database.clone(), key: stored_name(key), what }
    }

    /// A cheap read, which creates a numbered database if that does not exist.
    pub(super) fn first_use(database: &Database) -> Self {
        Self::new(database, &Key::new(), What::Get { is_of_one_copy: true })
    }

    /// An unconditional put or delete.
    pub(super) fn overwrite(database: &Database, key: &Key, content: Content) -> Self {
        Self::new(database, key, What::Put { content, context: None, ttl_ms: None })
    }

    /// A [single-key action](gtstore_values::single_key), which is sent to its own key.
    pub(super) fn single_key(database: &Database, key: &Key, action: Action) -> Self {
        let (writes, encoded) = (!action.is_read(), Command::new(Condition::Always, action).encoded());
        Self::new(database, key, What::Command { encoded, writes, others: Vec::new() })
    }

    /// Like [`Ask::single_key`], for an internal key: the one to which several clients' commands for a leader are
    /// addressed, or one that stores a script.
    pub(super) fn reserved(database: &Database, key: &Key, action: Action) -> Self {
        let (writes, encoded) = (!action.is_read(), Command::new(Condition::Always, action).encoded());
        Self::new(database, key, What::Reserved { encoded, writes })
    }

    /// This request, after one attempt to get its answer from a read at an internal key.
    pub(super) fn after_shortcut(self, key: Key, read: Action) -> Self {
        let (database, encoded) = (self.database.clone(), Command::new(Condition::Always, read).encoded());
        Self { database, key, what: What::Shortcut { encoded, otherwise: Box::new(self) } }
    }

    /// A request that runs actions on distinct keys in one atomic step. There must be at least one action, and the
    /// database of the first sets the limit on their bytes.
    pub(super) fn atomic<'a>(
        mut batches: impl ExactSizeIterator<Item = KeyCommands<'a>>,
        cx: &TaskContext<'_>,
    ) -> Result<Self, Rejection> {
        if batches.len() > REDIS_TRANSACTION_KEYS_MAX {
            return Err(Rejection::TransactionTooLarge);
        }
        let first = batches.next().ok_or(Rejection::EmptyKey)?;
        if batches.len() == 0 {
            return Ok(Self::single_key(first.database, first.key, first.action));
        }
        let database = first.database;
        let mut others = Vec::new();
        let mut transaction = Transaction::new();
        let mut bytes = 0;
        let bytes_max = cx.limits(database).command_bytes_max();
        for KeyCommands { database: of, key, action } in std::iter::once(first).chain(batches) {
            if key.len() > KEY_BYTES_MAX {
                return Err(Rejection::KeyTooLong { max: KEY_BYTES_MAX as u32 });
            }
            bytes += if let Action::Redis { batch, .. } = &action { batch.len() } else { 0 };
            if bytes > bytes_max {
                return Err(Rejection::TransactionTooLarge);
            }
            if of != database && !others.contains(of) {
                others.push(of.clone());
            }
            let (keyspace, key) = (of.keyspace().to_owned(), stored_name(key));
            transaction.then.push(Op::from_parts(keyspace, key, Some(action), None));
        }
        let call = TransactionCall::Run(transaction);
        let (encoded, writes) = (call.encoded(), !call.is_read());
        if encoded.len() > bytes_max {
            return Err(Rejection::TransactionTooLarge);
        }
        Ok(Self {
            database: database.clone(),
            key: Key::new(),
            what: What::Command { encoded, writes, others },
        })
    }

    /// The bytes of the encoded command or transaction; 0 for other requests.
    pub(super) fn command_bytes(&self) -> usize {
        if let What::Command { encoded, .. } | What::Reserved { encoded, .. } = &self.what {
            encoded.len()
        } else {
            0
        }
    }

    pub(super) fn writes(&self) -> bool {
        matches!(
            self.what,
            What::Put { .. } | What::Command { writes: true, .. } | What::Reserved { writes: true, .. }
        )
    }
}

impl Answer {
    /// Reads the answer to [`Ask::single_key`] or [`Ask::atomic`].
    pub(super) fn ran(self) -> Result<Ran, Rejection> {
        let Answer::Data(result) = self else { return Err(Rejection::BadCommand) };
        match KeyResult::of(&result) {
            KeyResult::Redis(replies) => Ok(Ran::Replies(vec![replies.encoded()])),
            KeyResult::Effect(effect) if effect.status == Status::Unmet => Ok(Ran::Unmet(0)),
            KeyResult::Effect(effect) if effect.status == Status::TooLarge => Ok(Ran::OverShare),
            KeyResult::Effect(effect) if effect.status == Status::Full => Err(Rejection::KeyspaceFull),
            KeyResult::Transaction(TransactionReply::Rejected { status: Status::Full, .. }) => {
                Err(Rejection::KeyspaceFull)
            }
            KeyResult::Transaction(TransactionReply::Applied(results)) => {
                Ok(Ran::Replies(results.ops.into_iter().map(|op| op.value.unwrap_or_default()).collect()))
            }
            KeyResult::Transaction(TransactionReply::Rejected { status: Status::Unmet, op, .. }) => {
                Ok(Ran::Unmet(op))
            }
            KeyResult::Transaction(TransactionReply::Rejected { .. }) => Ok(Ran::OverShare),
            KeyResult::Transaction(TransactionReply::ResultsTooLarge) => Ok(Ran::TooManyReplies),
            KeyResult::Transaction(TransactionReply::Blocked(_)) => Err(Rejection::Held),
            KeyResult::Effect(_) | KeyResult::Transaction(_) => Err(Rejection::BadCommand),
            KeyResult::Stored | KeyResult::Found(_) | KeyResult::Missing | KeyResult::Refused(_) => {
                Err(Rejection::BadCommand)
            }
        }
    }

    /// Decodes the answer to a read of one key's state; `None` if the read required an unchanged key and it has
    /// changed.
    pub(super) fn seen(self) -> Result<Option<Seen>, Rejection> {
        self.decoded(Seen::decode)
    }

    /// Decodes the answer to a read of a key, with or without its collection's pages; `None` if the read required an
    /// unchanged key and it has changed.
    pub(super) fn decoded<T>(self, decode: fn(Bytes) -> Option<T>) -> Result<Option<T>, Rejection> {
        match self.ran()? {
            Ran::Replies(mut replies) => {
                replies.pop().and_then(decode).map(Some).ok_or(Rejection::BadCommand)
            }
            Ran::Unmet(_) => Ok(None),
            Ran::OverShare | Ran::TooManyReplies => Err(Rejection::BadCommand),
        }
    }

    /// The bytes of the values in this answer.
    pub(super) fn bytes(&self) -> usize {
        let Answer::Data(DataResult::Found { values, .. }) = self else { return 0 };
        values.iter().map(|version| version.value.len()).sum()
    }
}

/// The name under which a client's key is stored.
pub(in crate::redis) fn stored_name(key: &Key) -> Key {
    if key.is_empty() { Key::from_static(EMPTY_KEY) } else { key.clone() }
}

/// The client's name for a stored key.
pub(super) fn client_name(key: Key) -> Key {
    if key == EMPTY_KEY { Key::new() } else { key }
}
