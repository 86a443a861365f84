//! Decides whether this source may be mirrored to this copy, both when the mirror takes the lock and while it holds it.

use crate::clusters::{Notice, Side, Watching, call};
use crate::ends::{End, Ends, fatal, replaced};
use crate::lease::{Lease, lock_is_held};
use crate::limits::UPSTREAM_MAX;
use crate::link::Link;
use crate::record::{Found, RECORDS, Record, lock_of, record_of};
use crate::run::Settings;
use crate::{Error, may_pass};
use gtstore_protocol::client::{Call, ErrorKind, Target};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Conflict, Durability, Edit, Level, Table};
use gtstore_protocol::types::{ClusterId, Epoch, KeyspaceId};
use gtstore_protocol::wire::client::Objection;

const LOST_MAJORITY: &str = "has lost a majority of its replicas, and may lack keys or have older values";

/// The source or the copy, as its cluster's table has it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Keyspace {
    pub(crate) name: String,
    pub(crate) id: KeyspaceId,
    cluster: ClusterId,
    /// The id that the keyspace was created with. A flush changes `id`, but not this.
    origin: KeyspaceId,
    conflict: Conflict,
    /// The keyspace's durability is `sync`, so its writes survive a power loss, as the mirror's record does.
    pub(crate) is_synced: bool,
    /// The keyspace evicts keys when it has no room.
    evicts: bool,
    /// The epoch in which the keyspace last lost a majority of its replicas, or 0. Only strong keyspaces record that.
    pub(crate) loss: u64,
    /// The keyspace's cluster is at compatibility level 11 or higher, and so understands the requests that are special
    /// to mirrors.
    pub(crate) is_current: bool,
    /// The id of the keyspace `mirrors`, which holds records and locks, if the same cluster has one.
    pub(crate) records: Option<KeyspaceId>,
}

impl Keyspace {
    pub(crate) fn find(table: &Table, name: &str) -> Option<Self> {
        let (id, keyspace) = table.keyspace(name)?;
        let limits = table.limits_of(id);
        Some(Self {
            name: name.to_owned(),
            id,
            cluster: table.cluster_id,
            origin: table.origin_of(id),
            conflict: keyspace.settings.conflict,
            is_synced: keyspace.settings.durability == Durability::Sync,
            evicts: limits.evicts(),
            loss: table.losses.get(&id).map_or(0, |loss| loss.epoch.0),
            is_current: table.level >= Level::ELEVEN,
            records: table.keyspace(RECORDS).map(|(id, _)| id),
        })
    }

    /// The name of this keyspace in mirror records: the cluster's id and the keyspace's original id.
    fn identity(&self) -> String {
        format!("{}/{}", self.cluster, self.origin.0)
    }

    /// Whether a record's `identity` means this keyspace. A mirror of release 0.2.0 wrote the keyspace's current id
    /// instead of its original one, so both are accepted.
    fn is_called(&self, identity: &str) -> bool {
        identity == self.identity() || identity == format!("{}/{}", self.cluster, self.id.0)
    }
}

#[cfg(test)]
impl Keyspace {
    pub(crate) fn example() -> Self {
        Self {
            name: "data".to_owned(),
            id: KeyspaceId(0),
            cluster: ClusterId(0),
            origin: KeyspaceId(0),
            conflict: Conflict::Lww,
            is_synced: true,
            evicts: false,
            loss: 0,
            is_current: true,
            records: None,
        }
    }
}

impl<'a> Ends<'a> {
    /// Finds both keyspaces, unless another mirror has the lock.
    pub(crate) fn find(
        clusters: &'a mut dyn Watching,
        settings: &'a Settings,
        holder: &str,
    ) -> Result<Self, Error> {
        let lock = call(clusters, Side::Target, Call::Get { item: lock_of(&settings.copy) });
        let lock = Found::of(lock.map_err(|error| Side::Target.blame(error))?);
        if lock.value.is_some_and(|other| other != holder.as_bytes()) {
            return Err(lock_is_held());
        }
        let mut find = |side: Side, name: &str| {
            let table = clusters.table(side).map_err(|error| side.blame(error))?;
            let is_gone = || Error::Conflict(format!("{side}'s keyspace {name:?} is gone"));
            let keyspace = Keyspace::find(&table, name).ok_or_else(is_gone)?;
            Ok::<_, Error>(End { keyspace, link: Link::new(settings.timeout_ms) })
        };
        let ends = find(Side::Source, &settings.source)
            .and_then(|source| Ok((source, find(Side::Target, &settings.copy)?)));
        // A copy is usually promoted because its source is lost. So check whether a promotion has stopped this mirror,
        // which would otherwise wait for the source forever.
        let (source, target) = ends.map_err(|error| {
            let record = call(clusters, Side::Target, Call::Get { item: record_of(&settings.copy) });
            if record.is_ok_and(|it| Found::of(it).record().is_barred) {
                barred(&settings.copy)
            } else {
                error
            }
        })?;
        let kind = |end: &End| (end.keyspace.id.is_strong(), end.keyspace.conflict);
        if kind(&source) != kind(&target) {
            let text = format!(
                "the target's keyspace {:?} is of another kind; name a new one with --as",
                settings.copy
            );
            return Err(Error::Conflict(text));
        }
        if target.keyspace.evicts {
            return Err(Error::Conflict(format!(
                "the target's keyspace {0:?} evicts keys, so it cannot be a complete copy; first run 'gtstore keyspace \
                 set {0} --max-bytes 0 --when-full refuse' there",
                settings.copy
            )));
        }
        let lease = Lease::new(holder, clusters.now().mono);
        Ok(Self { clusters, settings, source, target, lease })
    }

    /// Takes the mirror's lock, and claims its progress record. Returns whether the copy is known to be empty.
    pub(crate) fn open(&mut self, holder: &str, replaces: bool) -> Result<bool, Error> {
        let upstream = self.upstream(true)?.unwrap_or_default();
        let (mut record, name) = (self.take_turn()?, &self.settings.copy);
        if record.is_barred {
            return Err(barred(name));
        }
        let (source, copy) = (self.source.keyspace.clone(), self.target.keyspace.clone());
        let (id, origin) = (u64::from(copy.id.0), u64::from(copy.origin.0));
        let is_known =
            source.is_called(&record.source) && (record.copy == id || record.copy_origin == Some(origin));
        if is_known && self.is_new_loss(&source, &record) && !replaces {
            return Err(self.keep_copy(LOST_MAJORITY));
        }
        let mut is_empty = false;
        if !is_known {
            is_empty = self.is_copy_empty()?;
            // This is checked each time that a running mirror takes the lock again, since another keyspace may have
            // been renamed or restored to the copy's name.
            if !is_empty && !replaces {
                return Err(Error::Conflict(format!(
                    "the target's keyspace {name:?} has keys that are not from this keyspace. To delete or overwrite \
                     them, run this once with --replace; to keep them, name another keyspace with --as"
                )));
            }
            record = Record::default();
        } else if !record.describes(&copy) {
            // Start a new progress record. If the copy has been flushed or replaced, also drop `source_id`, which
            // enables the check whether the source has lost keys. The copy's present keys did not come from the source,
            // so they cannot show such a loss.
            record =
                Record { source_id: record.source_id.filter(|_| record.copy == id), ..Record::default() };
        } else if source.loss > record.source_loss {
            (record.position, record.is_copying) = (None, false);
        }
        record.source_id.take_if(|_| replaces);
        if record.complete_until.is_none() {
            self.clusters.tell(Notice::CompleteUntil(None));
        }
        self.lease.record = Record {
            source: source.identity(),
            source_loss: source.loss.max(record.source_loss),
            copy: id,
            copy_origin: Some(origin),
            copy_loss: copy.loss.max(record.copy_loss),
            upstream,
            holder: holder.to_owned(),
            ..record
        };
        self.save()?;
        // Check again after saving: if two mirrors complete a cycle at the same moment, at least one sees the other's
        // record.
        self.upstream(false)?;
        let table = self.insist(Side::Target, |clusters| clusters.table(Side::Target))?;
        self.mark_copy(&table)?;
        Ok(is_empty)
    }

    /// Has the target refuse the writes of clients to the copy, unless its `table` shows that it does, or cannot yet.
    fn mark_copy(&mut self, table: &Table) -> Result<(), Error> {
        let (id, name) = (self.target.keyspace.id, self.settings.copy.clone());
        if table.level < Level::THIRTEEN || table.is_copy(id) {
            return Ok(());
        }
        // Saving fails after a bar. So any promotion comes after `table`, and the manager then refuses this request.
        self.save()?;
        let is_planted = self.settings.planted.is(Mutant::MarkAfterPromotion);
        let seen = if is_planted { Epoch(u64::MAX) } else { table.epoch };
        let request = Edit::MarkCopy { name, seen }.request(id);
        match call(self.clusters, Side::Target, Call::Ask { to: Target::Manager, request }) {
            Ok(_) => Ok(()),
            Err(error) if Objection::of(&error) == Some(Objection::LacksRight) => {
                Err(fatal(Side::Target, error))
            }
            Err(error) => Err(Error::Changed(format!(
                "the target's manager has not made the copy read-only: {}",
                error.text
            ))),
        }
    }

    /// Reads the source's table again, to learn the keyspace's new id after a flush. Fails if the source was deleted
    /// and created again, so that such a mistake does not empty the copy too.
    pub(crate) fn check_source(&mut self) -> Result<(), Error> {
        let table = self.insist(Side::Source, |clusters| clusters.table(Side::Source))?;
        self.follow_source(&table)
    }

    /// Whether the source may have lost keys since the copy last caught up, with no flush to explain them and no record
    /// in its table. Only a strong keyspace with durability `sync` is sure to record a loss before it serves again.
    pub(crate) fn may_source_have_lost_keys(&self) -> bool {
        let source = &self.source.keyspace;
        let records_losses = source.id.is_strong() && source.is_synced && source.is_current;
        !records_losses && self.lease.record.source_id == Some(source.id.0.into())
    }

    /// Whether the copy had the durability `sync` when it was opened, and has it still as far as the target says.
    pub(crate) fn is_copy_synced(&mut self) -> bool {
        let copy = &self.target.keyspace;
        let is_synced = |table: Table| Keyspace::find(&table, &copy.name).is_some_and(|it| it.is_synced);
        copy.is_synced && self.clusters.table(Side::Target).ok().is_none_or(is_synced)
    }

    /// The error that ends a mirror whose copy may be better than its source. `what` says what happened to the source.
    pub(crate) fn keep_copy(&self, what: &str) -> Error {
        let Settings { source, copy, .. } = self.settings;
        Error::Conflict(format!(
            "the source's keyspace {source:?} {what}. The copy is kept. To go on with the copy, run 'gtstore mirror \
             promote -k {copy}' at the target; to make it equal to the source, run this once with --replace"
        ))
    }

    /// Checks whether the source has changed or become a copy of the target, or a cluster has been upgraded. If the
    /// source does not answer, it is checked at the next review.
    pub(crate) fn review(&mut self) -> Result<(), Error> {
        if !self.target.keyspace.is_current {
            self.confirm_turn()?;
        }
        if let Ok(table) = self.clusters.table(Side::Target) {
            self.mark_copy(&table)?;
        }
        let Ok(table) = self.clusters.table(Side::Source) else { return Ok(()) };
        self.follow_source(&table)?;
        match self.upstream(false) {
            Ok(upstream) => self.lease.record.upstream = upstream.unwrap_or_default(),
            Err(Error::Call(error)) if may_pass(&error) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Fails if the copy has changed in the target's table since the mirror took the lock. The mirror then starts over.
    pub(crate) fn check_copy(&mut self) -> Result<(), Error> {
        let table = self.insist(Side::Target, |clusters| clusters.table(Side::Target))?;
        let is_same = Keyspace::find(&table, &self.settings.copy).as_ref() == Some(&self.target.keyspace);
        if is_same { Ok(()) } else { Err(replaced(Side::Target)) }
    }

    fn follow_source(&mut self, table: &Table) -> Result<(), Error> {
        let name = &self.settings.source;
        let found = Keyspace::find(table, name).ok_or_else(|| replaced(Side::Source))?;
        if found.identity() != self.source.keyspace.identity() {
            let cause = if found.is_current { "" } else { ", or emptied by a large FLUSHDB below level 11" };
            return Err(Error::Conflict(format!(
                "{name:?} is another keyspace now: it was made anew{cause}. The copy is kept; run this once with \
                 --replace to drop it"
            )));
        }
        if self.is_new_loss(&found, &self.lease.record) {
            return Err(self.keep_copy(LOST_MAJORITY));
        }
        self.source.keyspace = found;
        Ok(())
    }

    /// Whether the source has lost a majority of its replicas since `record` was saved.
    fn is_new_loss(&self, source: &Keyspace, record: &Record) -> bool {
        source.loss > record.source_loss && !self.settings.planted.is(Mutant::FollowLostSource)
    }

    /// Returns the keyspaces that the source is a copy of, the nearest first. Fails if this mirror's copy is among
    /// them. Returns `None` if the user may not read the source's record, and reports a warning then if `warns` is set.
    fn upstream(&mut self, warns: bool) -> Result<Option<Vec<String>>, Error> {
        if self.source.keyspace.records.is_none() || self.settings.planted.is(Mutant::MirrorInRing) {
            return Ok(Some(Vec::new()));
        }
        let Settings { source, copy, .. } = self.settings;
        let record = match call(self.clusters, Side::Source, Call::Get { item: record_of(source) }) {
            Ok(answer) => Found::of(answer).record(),
            Err(error) if error.kind == ErrorKind::Refused => {
                let text = format!(
                    "the mirror cannot tell whether its source is a copy of its target: {}",
                    error.text
                );
                warns.then(|| self.clusters.tell(Notice::Warning(text)));
                return Ok(None);
            }
            Err(error) => return Err(fatal(Side::Source, error)),
        };
        let is_copy = !record.is_barred && !record.source.is_empty();
        let upstream = std::iter::once(record.source).chain(record.upstream).filter(|_| is_copy);
        let upstream: Vec<String> = upstream.take(UPSTREAM_MAX).collect();
        if upstream.iter().any(|identity| self.target.keyspace.is_called(identity)) {
            return Err(Error::Conflict(format!(
                "{source:?} is itself a copy of the target's {copy:?}, so this mirror would write to its own source. \
                 To turn the direction, first run 'gtstore mirror promote -k {source}' in this cluster"
            )));
        }
        Ok(Some(upstream))
    }

    fn is_copy_empty(&mut self) -> Result<bool, Error> {
        let mut begins = true;
        while let Some(keys) = self.clusters.list_copy(begins).map_err(|error| fatal(Side::Target, error))? {
            if !keys.is_empty() {
                return Ok(false);
            }
            begins = false;
        }
        Ok(true)
    }
}

fn barred(copy: &str) -> Error {
    Error::Conflict(format!(
        "mirrors to {copy:?} are barred; at the target, 'gtstore -k mirrors del {copy}' allows them, and the first \
         then needs --replace"
    ))
}
