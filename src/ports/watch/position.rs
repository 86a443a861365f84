//! What a [`WatchPosition`] holds. Clients store it as bytes that they do not look into.

use gtstore_protocol::limits::MEMBERS_MAX;
use gtstore_protocol::ring::Keyspace;
use gtstore_protocol::structs;
use gtstore_protocol::types::{ClusterId, Epoch, KeyspaceId, NodeId};
use gtstore_protocol::wire::field::{List, decode, encode};
use gtstore_protocol::wire::peer::{self, Bookmark};
use gtstore_protocol::wire::watch::{Subject, WatchPosition};
use twox_hash::XxHash3_64;

const FORMAT: u8 = 1;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Position {
    format: u8,
    /// A hash of the cluster and the watched keys. The position is ignored for any other cluster or keys.
    pub(super) subject: u64,
    pub(super) keyspace: KeyspaceId,
    /// The table's epoch. A node waits for this epoch before it resumes, since with an older table it would take new
    /// members for removed ones.
    pub(super) epoch: Epoch,
    /// The number of nodes that have left the cluster.
    pub(super) gone: u32,
    /// Where the listing of all keys continues, if one was under way.
    pub(super) listing: Option<peer::Position>,
    /// How far each node's changes have been read. A watch of a single key has no bookmarks, since it reads and reports
    /// the key again.
    pub(super) bookmarks: Vec<(NodeId, Bookmark)>,
}

structs! {
    Position { format, subject, keyspace, epoch, gone, listing, bookmarks: List<MEMBERS_MAX> }
}

impl Position {
    pub(super) fn new(cluster: ClusterId, Subject { keyspace, keys }: &Subject) -> Self {
        let name = if keyspace.is_empty() { Keyspace::DEFAULT } else { keyspace };
        let parts = [&cluster.0.to_le_bytes()[..], name.as_bytes(), &[keys.is_prefix.into()], &keys.bytes];
        Self { format: FORMAT, subject: XxHash3_64::oneshot(&parts.concat()), ..Self::default() }
    }

    pub(crate) fn read(position: &WatchPosition) -> Option<Self> {
        decode(position.bytes().clone()).ok().filter(|position: &Self| position.format == FORMAT)
    }

    pub(super) fn written(&self) -> WatchPosition {
        WatchPosition::new(encode(self))
    }
}
