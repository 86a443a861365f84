//! What a manager starts as, given its directory and its flags.
//!
//! | The directory has | The manager is |
//! |---|---|
//! | a decree | what that says: a member of the group, or a spare |
//! | a table that names no managers | the sole manager |
//! | nothing, and no flag names other managers | the sole manager of a new cluster |
//! | anything else | a candidate: it has no vote until a decree names its new id |

use super::acting::Acting;
use super::paxos::Paxos;
use super::record::{Decree, Record};
use super::{GroupMember, disk::Disk, regroup::Lone, relay::Relay};
use crate::access::Setup;
use crate::{Manager, read_table};
use gtstore_access::AccessList;
use gtstore_engine::{FileName, Storage, replace};
use gtstore_protocol::types::{ConnId, DiskUuid, Instant};
use std::sync::Arc;

/// The settings of a manager's process.
#[derive(Clone, Debug)]
pub struct Options {
    pub manager: crate::Options,
    pub access: Setup,
    pub bootstrap: Bootstrap,
    /// This manager's address as far as it knows. It is used until the group's agreed state names one.
    pub addr: String,
    /// A random id, used if the directory has none.
    pub fresh_id: DiskUuid,
    /// The connection of this process's HTTP port, which needs a status even while no manager is the leader.
    pub gateway: Option<ConnId>,
}

/// What the flags say about other managers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Bootstrap {
    #[default]
    Unnamed,
    /// `--join`: managers of the cluster for which this one is a candidate.
    Join(Vec<String>),
    /// `--managers`: the addresses of a new group. The first manager in the list founds it.
    Found(Vec<String>),
    /// `--alone`: the majority of the group is gone for good, so this manager goes on by itself.
    Alone,
}

impl Bootstrap {
    pub(super) fn addrs(&self) -> &[String] {
        match self {
            Self::Join(addrs) | Self::Found(addrs) => addrs,
            Self::Unnamed | Self::Alone => &[],
        }
    }
}

impl GroupMember {
    /// Opens a data directory. `read_list` reads its file `access`, and `store_list` replaces that durably.
    ///
    /// # Errors
    /// A message that says why the directory is unusable and what the operator can do.
    pub fn open(
        now: Instant,
        storage: &mut impl Storage,
        options: Options,
        read_list: impl FnOnce() -> Result<Option<AccessList>, String>,
        store_list: impl FnOnce(&[u8]) -> Result<(), String>,
    ) -> Result<Self, String> {
        let stored = read_record(storage)?;
        let is_new = stored.is_none();
        let record = stored.unwrap_or(Record { id: options.fresh_id, ..Record::default() });
        let mut group_member = Self::new(record, options);
        let (options, paxos) = (&group_member.options, &mut group_member.paxos);
        if let Some(decree) = &paxos.record.decree {
            options.manager.check(&decree.table)?;
            group_member.list =
                Arc::new(options.access.fit(&decree.table, Some(AccessList::clone(&decree.list)))?);
            options.access.exposure.warn(group_member.list.mode);
            group_member.list_source = Some(Arc::clone(&decree.list));
            return Ok(group_member);
        }
        let table = read_table(storage)?.map(|(table, _)| table);
        let is_sole =
            table.as_ref().map_or(options.bootstrap == Bootstrap::Unnamed, |it| it.managers.addrs.is_empty());
        if is_new && is_sole {
            let mut manager = Manager::open(storage, options.manager.clone())?;
            manager.open_access(now, read_list()?, options.access.clone(), store_list)?;
            (paxos.cluster_id, group_member.list) =
                (manager.table.cluster_id, Arc::clone(manager.access_list()));
            (group_member.acting, group_member.lone) = (Some(Acting::new(manager)), None);
            return Ok(group_member);
        }
        if let Some(table) = table {
            options.manager.check(&table)?;
            (paxos.cluster_id, group_member.sought) = (table.cluster_id, table.managers.addrs.clone());
            if let Some(lone) = &mut group_member.lone {
                let list = Arc::new(options.access.fit(&table, read_list()?)?);
                lone.rest = Some(Decree::salvaged(table, list));
            }
        } else if group_member.lone.is_some() {
            return Err(
                "--alone needs the directory of a manager, or one with a copy of a node's file `table`"
                    .to_owned(),
            );
        }
        if is_new {
            replace(storage, FileName::Decree, &paxos.record.to_file())
                .map_err(|error| format!("the file `decree` cannot be written: {error}"))?;
        }
        Ok(group_member)
    }

    fn new(record: Record, options: Options) -> Self {
        Self {
            paxos: Paxos::new(record, options.access.author, options.manager.planted),
            disk: Disk::default(),
            acting: None,
            relay: Relay::default(),
            list: Arc::new(if options.access.has_tls { AccessList::awaited() } else { AccessList::open() }),
            list_source: None,
            sought: Vec::new(),
            invited: None,
            lone: (options.bootstrap == Bootstrap::Alone).then(Lone::default),
            turn: Default::default(),
            beat_at: Instant::default(),
            is_stopping: false,
            options,
        }
    }
}

fn read_record(storage: &mut impl Storage) -> Result<Option<Record>, String> {
    let unreadable = |error| format!("the file `decree`: {error}");
    let Some(bytes) = storage.read(FileName::Decree).map_err(unreadable)? else { return Ok(None) };
    // A crash may have come after the file was renamed into place, but before the directory was synced. Sync it now,
    // because other managers will rely on the promise and the vote in the file.
    storage.sync_directory().map_err(unreadable)?;
    Ok(Some(Record::from_file(&bytes)?))
}
