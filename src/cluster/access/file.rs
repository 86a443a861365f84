//! The file that stores the access list, and the rules for which list a server starts with. In doubt, a server requires
//! logins.
//!
//! ```text
//! "GTSACC01" | the list, as on the wire | CRC-32C of both
//! ```

use super::list::{AccessList, Mode};
use bytes::Bytes;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::ClusterId;
use gtstore_protocol::wire::field::{decode, encode};

const MAGIC: &[u8] = b"GTSACC01";

/// What a manager finds at its start.
#[derive(Clone, Copy, Debug)]
pub struct Start {
    /// The cluster of the manager's table.
    pub cluster_id: ClusterId,
    /// The level of the manager's table.
    pub level: Level,
    /// Whether any node has ever joined.
    pub has_members: bool,
    /// Whether the manager runs with `--tls`.
    pub has_tls: bool,
    /// A random number that identifies this start as the author of access lists.
    pub author: u64,
}

impl AccessList {
    /// The access list as the contents of the file `access`.
    #[must_use]
    pub fn to_file(&self) -> Vec<u8> {
        let mut bytes = [MAGIC, &encode(self)].concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Reads the contents of a file.
    ///
    /// # Errors
    /// A description of why the bytes are not a valid access list.
    pub fn from_file(bytes: &[u8]) -> Result<Self, String> {
        let (summed, sum) = bytes.split_last_chunk().ok_or("it is too short")?;
        if crc32c::crc32c(summed) != u32::from_le_bytes(*sum) {
            return Err("its checksum is wrong".to_owned());
        }
        let body = summed.strip_prefix(MAGIC).ok_or("it is of an unknown format")?;
        decode(Bytes::copy_from_slice(body)).map_err(|error| error.to_string())
    }

    /// The list that a node starts with, given the one in its directory.
    ///
    /// # Errors
    /// The cluster is in the secure mode, and the node has no `--tls`.
    pub fn for_node(stored: Option<Self>, has_tls: bool) -> Result<Self, String> {
        match stored.filter(|list| list.mode != Mode::Open) {
            Some(list) if has_tls => Ok(list),
            Some(list) if list.mode.is_closed() => {
                Err("this server's cluster is secure, so it does not start without --tls DIR. To go back to an open \
                     cluster, run `gtstore security open` while the server runs with --tls"
                    .to_owned())
            }
            None if has_tls => Ok(Self::awaited()),
            Some(_) | None => Ok(Self::open()),
        }
    }

    /// The list that a manager starts with, given the one in its directory.
    ///
    /// A manager without `--tls` records in its directory that the cluster is open. Only that record leads to the mixed
    /// mode when `--tls` is added. A table without any access list may have been copied from a node of a secure
    /// cluster, so the manager then waits for a node to supply the list.
    ///
    /// # Errors
    /// The cluster is in the secure mode and the manager has no `--tls`, or the list is another cluster's.
    pub fn for_manager(stored: Option<Self>, start: Start) -> Result<Self, String> {
        let Start { cluster_id, level, has_members, has_tls, author } = start;
        let first = |mode| {
            let mut list = Self::first(cluster_id, mode, author);
            if level >= Level::THIRTEEN {
                list.former_mut().is_whole = true;
            }
            list
        };
        let was_open =
            stored.as_ref().is_some_and(|list| list.mode == Mode::Open && list.cluster_id == cluster_id);
        let list = Self::for_node(stored, has_tls)?;
        match list.mode {
            Mode::Open => Ok(Self { cluster_id, ..list }),
            _ if list.cluster_id == cluster_id => Ok(list),
            _ if !has_members && list.is_awaited() => Ok(first(Mode::CLOSED)),
            _ if was_open => Ok(first(Mode::Mixed)),
            _ if list.is_awaited() => Ok(list),
            _ => Err(format!(
                "the file `access` is of cluster {}, but the file `table` of cluster {cluster_id}: copy both from \
                 the same node or backup, or remove `access`",
                list.cluster_id
            )),
        }
    }
}
