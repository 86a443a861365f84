//! Reads, writes and administers a cluster.
//!
//! | to | use |
//! |---|---|
//! | connect, get, put and delete | [`Store`], [`StoreOptions`] |
//! | encrypt, and log in | [`Credentials`], [`Store::connect_with`] |
//! | do that from several threads | [`SharedStore`] |
//! | list keys, or let a value expire | [`Store::keys`], [`Store::with_ttl`] |
//! | be told of changes | [`Store::watch`], [`WatchEvent`] |
//! | inspect results | [`Entry`], [`Written`], [`Error`] |
//! | compare and swap, count, or lock, in a strong keyspace | [`Store::execute`], [`Command`], [`Store::lock`] |
//! | change several keys at once | [`Store::commit`], [`Transaction`], [`Store::transact`] |
//! | remove keys from every file of every node | [`Store::erase`], [`Receipt`] |
//! | pipeline mixed calls, or set options for one call | [`Store::submit`], [`Call`], [`Item`] |
//! | create, change and delete keyspaces | [`Store::create_keyspace`], [`Store::keyspaces`] |
//! | get the status, change members | [`Store::ask`], [`ClientRequest`] |
//! | run the client in your own event loop | [`Client`] |
//!
//! # Routing, retries and timeouts
//! - By default the client asks a seed address for contact nodes, and uses the first until it fails. With the
//!   other kinds of [`Routing`] it fetches the table and sends each request to an owner of the key.
//! - A write gets an operation id and a stamp when it is first sent. Every attempt carries the same id, stamp and
//!   context, so that nodes can recognise a repeat.
//! - A request that is lost with its connection is sent to another node. One that was refused without effect may
//!   be retried after a pause, within a budget of a tenth of all requests. If a node reaches no quorum, one other
//!   node is tried at once, whatever the budget. A write is not repeated while its reply may still come.
//! - In a strong keyspace a repeat is never applied twice. So a write that may have been applied is repeated until
//!   its outcome is known or its deadline has come, whatever the budget.
//! - At its deadline a read fails with [`ErrorKind::Timeout`]. A write fails with [`ErrorKind::Failed`] if no
//!   attempt can have been applied, and with [`ErrorKind::Unknown`] otherwise. Time for which the client itself
//!   was paused does not count.

#![warn(missing_docs)]

mod limits;
/// Public for the command line, which shares some helpers with [`Store`].
#[doc(hidden)]
pub mod store;

#[doc(inline)]
pub use gtstore_net::tls::Credentials;
#[doc(inline)]
pub use gtstore_protocol::client::{
    Answer, Call, CallId, Client, Entry, ErasedNode, Erasure, ErasureProgress, Error, ErrorKind, Input, Item,
    KeyspaceInfo, Lifetime, ListedKey, Options, Outcome, Output, Receipt, Routing, ServerId, Target, Written,
};
#[doc(inline)]
pub use store::{Draft, Keys, Listing, Lock, Owners, SharedStore, Store, StoreOptions, Watch, WithTtl};

// These re-exports cover every type that the API above uses, directly or through fields.
#[doc(no_inline)]
pub use bytes::Bytes;
#[doc(inline)]
pub use gtstore_protocol::{
    histogram::Histogram,
    machine::Machine,
    ring::{Change, Conflict, Durability, KeyspaceSettings, MemberState},
    types::{
        Actor, ClientId, ClusterId, Dot, Epoch, Health, Incarnation, Instant, Key, KeyspaceId, NodeId, Now,
        OpId, RequestId, Room, SectorId, Stamp, WallMs,
    },
    version::{Content, Context, VersionVector},
    wire::Vitals,
    wire::client::{
        Action, ClientReply, ClientRequest, ClusterCommand, ClusterPlan, ClusterStatus, Command, Condition,
        ContactInfo, DataReply, DataRequest, DataResult, DumpEntry, Effect, FigureStep, Figures, HintStatus,
        NodeStatus, Outcome as WriteOutcome, PlanRow, ProcessFigures, Provenance, Reason, RepairStatus,
        SectorLoad, Status, Terms, TraceRole, TraceStep, TransferStatus, Version, Work, Write,
    },
    wire::client::{
        Comparison, InDoubt, IntoValue, Op, OpResult, Relation, Results, Test, Transaction, TransactionCall,
        TransactionId, TransactionReply,
    },
    wire::hello::Server,
    wire::peer::TimeLeft,
    wire::watch::{WatchEvent, WatchFrom, WatchPosition, Watched},
};
