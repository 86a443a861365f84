//! The client as a state machine, with the types of its calls and results. `gtstore-client` gives it sockets.

mod entry;
pub mod erasure;
mod error;
mod io;
pub mod keyspaces;
pub mod listing;
mod machine;
mod transaction;

pub use entry::{Entry, Lifetime, Written};
pub use erasure::{ErasedNode, Erasure, ErasureProgress, Receipt};
pub use error::Intent;
pub use error::{Error, ErrorKind};
pub use io::{Answer, Call, CallId, Input, Item, Outcome, Output, Routing, ServerId, Target};
pub use keyspaces::KeyspaceInfo;
pub use listing::ListedKey;
pub use machine::{Client, Options};
pub use transaction::mismatch;

// Former paths, from when this was one crate.

pub use crate::{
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
};
pub use bytes::Bytes;
