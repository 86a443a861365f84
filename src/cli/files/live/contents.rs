//! What has been read from the source, in one temporary file for each master, until it is checked and stored.

use super::changes::Name;
use super::connection::{malformed, read_command, request};
use super::shards::Slots;
use super::source::Dumped;
use super::values::Read;
use bytes::Bytes;
use gtstore_values::rdb::payload::Payload;
use gtstore_values::rdb::snapshot::{Item, Key, Snapshot};
use gtstore_values::rdb::{EXPIRING_SET, Type};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};

/// The type that stands for a key of another master's slots. It may be the only copy of that key.
pub(super) const STRAY: Type = Type::Foreign(
    "at a master that does not have its slot, which `redis-cli --cluster fix --cluster-search-multiple-owners` mends",
);

/// What a scanned key is, if its value was not read. Its record has this text in the place of a payload.
pub(super) const UNKNOWN_TYPE: &str = "of a type that GTStore lacks, or can read only with DUMP";
pub(super) const UNREADABLE: &str = "unreadable";

pub(super) struct Contents {
    /// One for each master, in the order of the layout.
    pub(super) pieces: Vec<Piece>,
}

/// The keys of one master.
pub(super) struct Piece {
    pub(super) file: File,
    pub(super) form: Form,
    /// The master's slots in a Redis Cluster. No client can read a key that it has of another slot, as a migration
    /// leaves them, and such a key must not replace the one of the slot's master.
    pub(super) slots: Option<Slots>,
    /// What the master has, or may have, that the file does not show. Each is a noun.
    pub(super) unseen: BTreeSet<String>,
}

impl Piece {
    pub(super) fn snapshot(file: File, slots: Option<Slots>) -> Self {
        Self { file, form: Form::Snapshot, slots, unseen: BTreeSet::new() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// A snapshot, as PSYNC sends it.
    Snapshot,
    /// A [`record`] for each key that SCAN has listed, and whether the master was seen to change meanwhile.
    Scanned { was_changed: bool },
}

/// Takes an item. If that is a key, the second argument reads its value.
pub(super) type Visit<'a> = &'a mut dyn FnMut(Item, Read<'_>) -> io::Result<()>;

/// The bytes that keep a scanned key.
pub(super) fn record(name: &Name, Dumped { payload, expiry_ms }: &Dumped) -> Vec<u8> {
    let (database, expiry) =
        (name.database.to_string(), expiry_ms.map(|ms| ms.to_string()).unwrap_or_default());
    request(&[database.as_bytes(), &name.key, expiry.as_bytes(), payload])
}

impl Contents {
    pub(super) fn bytes(&self) -> io::Result<u64> {
        self.pieces.iter().map(|piece| Ok(piece.file.metadata()?.len())).sum()
    }

    pub(super) fn is_scanned(&self) -> bool {
        self.pieces.iter().any(|piece| piece.form != Form::Snapshot)
    }

    pub(super) fn name(&self) -> &'static str {
        if self.is_scanned() { "scan" } else { "snapshot" }
    }

    pub(super) fn was_changed(&self) -> bool {
        self.pieces.iter().any(|piece| piece.form == Form::Scanned { was_changed: true })
    }

    /// Visits all items. A key of another master's slots comes as one that cannot be stored.
    pub(super) fn walk(&self, visit: Visit<'_>) -> io::Result<()> {
        for Piece { file, form, slots, unseen } in &self.pieces {
            unseen.iter().try_for_each(|what| visit(Item::LeftOut(what.clone()), &mut |_| Ok(())))?;
            let mut input = BufReader::new(file);
            input.rewind()?;
            let mut visit_own = |item: Item, read: Read<'_>| match (item, slots) {
                (Item::Key(key), Some(slots)) if !slots.have(&key.name) => {
                    visit(Item::Key(Key { value_type: STRAY, ..key }), &mut |_| Ok(()))
                }
                (item, _) => visit(item, read),
            };
            match form {
                Form::Snapshot => walk_snapshot(&mut input, &mut visit_own)?,
                Form::Scanned { .. } => walk_records(&mut input, &mut visit_own)?,
            }
        }
        Ok(())
    }
}

fn walk_snapshot(input: &mut impl BufRead, visit: Visit<'_>) -> io::Result<()> {
    let mut snapshot = Snapshot::open(input)?;
    while let Some(item) = snapshot.next_item()? {
        visit(item, &mut |take| snapshot.read_value(take))?;
    }
    Ok(())
}

fn walk_records(input: &mut impl BufRead, visit: Visit<'_>) -> io::Result<()> {
    let number = |word: &Bytes| str::from_utf8(word).ok()?.parse().ok();
    while !input.fill_buf()?.is_empty() {
        let [database, name, expiry, bytes] = read_command(input)?.try_into().map_err(|_| malformed())?;
        let (database, payload) = (number(&database).ok_or_else(malformed)?, Payload::open(&bytes).ok());
        let unread = [EXPIRING_SET, UNREADABLE].into_iter().find(|&text| text == bytes);
        let value_type = payload.map_or(Type::Foreign(unread.unwrap_or(UNKNOWN_TYPE)), |it| it.value_type);
        let key = Key { database, name, expiry_ms: number(&expiry), value_type };
        let payload = payload.filter(|_| matches!(value_type, Type::Known(_)));
        let (mut steps_left, mut left_out) = (usize::MAX, BTreeSet::new());
        visit(Item::Key(key), &mut |take| {
            payload.map_or(Ok(()), |it| it.read(&mut steps_left, take).map(|all| left_out = all))
        })?;
        left_out.into_iter().try_for_each(|what| visit(Item::LeftOut(what), &mut |_| Ok(())))?;
    }
    Ok(())
}
