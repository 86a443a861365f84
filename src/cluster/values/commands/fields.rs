//! What commands can do with a hash whose fields may expire, flat or in pages. They see only the fields that are alive.
//!
//! `collection` hands such a hash to this file. The hash has the format of [`expiring`] only while some field has an
//! expiry. A write that leaves no such field makes it an ordinary hash again. Reads change nothing: expired fields are
//! removed by writes, and as [waste](crate::waste).

use super::collection::doubling;
use super::entries::Entries;
use super::view::{DAMAGED, Item, NOT_PORTABLE, View};
use super::work::{SCANNED_ENTRY, SORTED_ENTRY};
use crate::expiring::{self, Field, FieldChange, time_of};
use crate::kind::Kind;
use crate::limits::{
    PURGED_AT_ONCE, PURGED_FIELDS_MIN, PURGING_BYTES_MAX, REBUILT_BYTES, SHED_FIELD_BYTES_MIN,
};
use crate::pages::{Paged, PagedFields};
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;

/// An opened hash in which some field has an expiry.
#[derive(Debug)]
pub(super) enum Expiring<'a> {
    /// The entries that are alive. Each value is an encoded [`Field`].
    Flat(Entries),
    Paged(Box<PagedFields<'a>>),
}

impl Expiring<'_> {
    pub(super) fn len(&mut self) -> Result<usize, Reply> {
        match self {
            Self::Flat(entries) => Ok(entries.len()),
            Self::Paged(hash) => Ok(hash.len()?),
        }
    }

    /// The fields at ascending, disjoint ranges of positions, encoded as entries of an ordinary hash.
    pub(super) fn entries(&mut self, ranges: &[Range<usize>]) -> Result<Vec<Bytes>, Reply> {
        Ok(self.read(ranges)?.iter().map(|(name, field)| Kind::Hash.join(name, &field.value)).collect())
    }

    /// As [`View::scan`].
    pub(super) fn scan(&mut self, cursor: u64, count: usize) -> Result<(Vec<[Bytes; 2]>, u64), Reply> {
        match self {
            Self::Flat(_) => Ok((self.all()?.into_iter().map(|(name, it)| [name, it.value]).collect(), 0)),
            Self::Paged(hash) => Ok(hash.scan(cursor, count)?),
        }
    }

    fn find(&mut self, names: &[&[u8]]) -> Result<Vec<Option<Field>>, Reply> {
        match self {
            Self::Flat(entries) => {
                let field = |name: &&[u8]| Some(decode(&entries.share(entries.find(Kind::Hash, name)?)).1);
                Ok(names.iter().map(field).collect())
            }
            Self::Paged(hash) => Ok(hash.find(names)?),
        }
    }

    fn read(&mut self, ranges: &[Range<usize>]) -> Result<Vec<(Bytes, Field)>, Reply> {
        let ranges = ranges.iter().filter(|range| !range.is_empty()).cloned();
        match self {
            Self::Flat(entries) => Ok(ranges.flatten().map(|at| decode(&entries.share(at))).collect()),
            Self::Paged(hash) => Ok(hash.read(&Vec::from_iter(ranges))?),
        }
    }

    fn all(&mut self) -> Result<Vec<(Bytes, Field)>, Reply> {
        let length = self.len()?;
        self.read(std::slice::from_ref(&(0..length)))
    }
}

/// The name and the field in an entry of a flat hash with expiries.
fn decode(entry: &Bytes) -> (Bytes, Field) {
    let (name, field) = Kind::Hash.split(entry);
    (entry.slice_ref(name), Field::decode(&entry.slice_ref(field)))
}

/// Encodes fields with distinct names as one value without pages; `None` if there are no fields.
fn encode(fields: &[(Bytes, Field)]) -> Option<Bytes> {
    let expiries = || fields.iter().map(|(_, field)| field.expiry_ms);
    let (is_plain, mut entries) = (expiries().all(|it| it.is_none()), Entries::new());
    let entry = |(name, field): &(Bytes, Field)| match is_plain {
        true => Kind::Hash.join(name, &field.value),
        false => Kind::Hash.join(name, &field.encode()),
    };
    entries.insert_sorted(fields.iter().map(entry).collect());
    let last_ms = expiries().try_fold(0, |last_ms, expiry_ms| Some(expiry_ms?.max(last_ms)));
    (!fields.is_empty()).then(|| entries.encode()).map(|flat| match is_plain {
        true => flat,
        false => expiring::wrap(last_ms, &flat),
    })
}

/// Reads all fields. `check` is given the bytes of the names and values so far, and ends the read with its error.
fn read_while(
    hash: &mut PagedFields<'_>,
    check: impl Fn(usize) -> Result<(), Reply>,
) -> Result<Vec<(Bytes, Field)>, Reply> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for range in doubling(hash.len()?) {
        let fields = hash.read(&[range])?;
        bytes += fields.iter().map(|(name, field)| 2 + name.len() + field.value.len()).sum::<usize>();
        check(bytes)?;
        all.extend(fields);
    }
    Ok(all)
}

impl<'a> View<'a> {
    /// Whether `kind` is a hash, and the key holds a hash in which some field has an expiry.
    pub(super) fn is_expiring(&self, key: &[u8], kind: Kind) -> bool {
        kind == Kind::Hash && self.item(key).and_then(Item::expiring).is_some()
    }

    /// The key's hash, if it [is expiring](View::is_expiring).
    pub(super) fn expiring(&self, key: &[u8], kind: Kind) -> Result<Option<Expiring<'a>>, Reply> {
        self.expiring_at(key, kind, self.now_ms())
    }

    /// The earliest expiry after `after_ms` among the stored fields of a key's hash.
    pub(crate) fn next_field_expiry_ms(&self, key: &[u8], after_ms: u64) -> Result<Option<u64>, Reply> {
        Ok(match self.expiring_at(key, Kind::Hash, after_ms)? {
            None => None,
            Some(Expiring::Flat(entries)) => {
                (0..entries.len()).filter_map(|at| time_of(Kind::Hash.split(entries.get(at)).1)).min()
            }
            Some(Expiring::Paged(mut hash)) => hash.next_expiry_ms()?,
        })
    }

    /// Like [`expiring`](Self::expiring), with the fields that are alive at the time `now_ms`.
    fn expiring_at(&self, key: &[u8], kind: Kind, now_ms: u64) -> Result<Option<Expiring<'a>>, Reply> {
        let item = if kind == Kind::Hash { self.item(key) } else { None };
        let Some(value) = item.and_then(Item::expiring) else { return Ok(None) };
        if let Some(paged) = self.paged(key, kind)? {
            return Ok(Some(Expiring::Paged(Box::new(PagedFields::new(paged, now_ms)))));
        }
        let mut entries = Entries::decode(value.slice_ref(expiring::inner(kind, value))).ok_or(DAMAGED)?;
        self.work().charge(value.len() + entries.len() * SCANNED_ENTRY);
        let is_over = |&at: &usize| time_of(kind.split(entries.get(at)).1).is_some_and(|it| it <= now_ms);
        entries.remove_all((0..entries.len()).filter(is_over).collect());
        Ok(Some(Expiring::Flat(entries)))
    }

    /// Looks up fields by name, in a hash with or without expiries.
    pub(super) fn fields(
        &mut self,
        key: &[u8],
        names: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Option<Field>>, Reply> {
        let Some(mut hash) = self.expiring(key, Kind::Hash)? else {
            let lasting = |value: Option<Bytes>| value.map(|value| Field { value, expiry_ms: None });
            return Ok(self.find(key, Kind::Hash, names)?.into_iter().map(lasting).collect());
        };
        self.work().reserve(names.len() * 2 * SORTED_ENTRY)?;
        hash.find(&Vec::from_iter(names.iter().map(AsRef::as_ref)))
    }

    /// Changes fields with distinct names, in a hash with or without expiries. A new expiry must lie in the future.
    pub(super) fn put_fields(&mut self, key: &Bytes, changes: &[FieldChange]) -> Result<(), Reply> {
        if changes.is_empty() {
            return Ok(());
        }
        let is_timed = |(_, field): &FieldChange| field.as_ref().is_some_and(|it| it.expiry_ms.is_some());
        if !self.is_expiring(key, Kind::Hash) && !changes.iter().any(is_timed) {
            let plain =
                changes.iter().map(|(name, field)| (&name[..], field.as_ref().map(|it| &it.value[..])));
            return self.update(key, Kind::Hash, &Vec::from_iter(plain)).map(drop);
        }
        if let Some(paged) = self.paged(key, Kind::Hash)? {
            self.work().reserve(changes.len() * 4 * SORTED_ENTRY)?;
            let mut hash = PagedFields::new(paged, self.now_ms());
            let value = self.change_pages(|| hash.update(changes).and_then(|()| hash.into_value()))?;
            self.put_hash(key, value);
            // Expired fields that are not removed now stay hidden, and are left to the background.
            let _ = self.purge(key, changes.len() + PURGED_FIELDS_MIN);
            return Ok(());
        }
        let mut fields = BTreeMap::from_iter(self.flat_fields(key)?);
        for (name, field) in changes {
            match field {
                Some(field) => fields.insert(name.clone(), field.clone()),
                None => fields.remove(name),
            };
        }
        self.replace_fields(key, Vec::from_iter(fields))
    }

    /// Writes or removes fields, as [`View::update`] does, in a hash in which some field has an expiry. A field that is
    /// written loses its expiry.
    pub(super) fn update_fields(
        &mut self,
        key: &Bytes,
        changes: &[(&[u8], Option<&[u8]>)],
    ) -> Result<usize, Reply> {
        let held = self.fields(key, &Vec::from_iter(changes.iter().map(|&(name, _)| name)))?;
        let field = |value: &[u8]| Field { value: Bytes::copy_from_slice(value), expiry_ms: None };
        let real = changes.iter().zip(&held).filter(|((_, value), held)| value.is_some() || held.is_some());
        let real = real.map(|(&(name, value), _)| (Bytes::copy_from_slice(name), value.map(field)));
        self.put_fields(key, &Vec::from_iter(real))?;
        Ok(held.iter().flatten().count())
    }

    /// Copies a paged hash with expiring fields into one value, for [`View::portable`].
    pub(super) fn portable_fields(&self, key: &[u8], paged: Paged<'a>) -> Result<Item, Reply> {
        let fields = read_while(&mut PagedFields::new(paged, self.now_ms()), |it| self.check_portable(it))?;
        self.work().charge(fields.len() * 2 * SORTED_ENTRY);
        let value = encode(&fields).ok_or(DAMAGED)?;
        self.check_portable(value.len())?;
        Ok(Item::encoded(Kind::Hash, value, self.expiry_ms(key)))
    }

    /// The fields of a flat hash, with or without expiries.
    fn flat_fields(&mut self, key: &[u8]) -> Result<Vec<(Bytes, Field)>, Reply> {
        let Some(mut hash) = self.expiring(key, Kind::Hash)? else {
            let (pairs, _) = self.scan(key, Kind::Hash, (0, usize::MAX))?;
            return Ok(pairs
                .into_iter()
                .map(|[name, value]| (name, Field { value, expiry_ms: None }))
                .collect());
        };
        hash.all()
    }

    /// Replaces a key's hash by a new one, flat or in pages.
    fn replace_fields(&mut self, key: &Bytes, fields: Vec<(Bytes, Field)>) -> Result<(), Reply> {
        let mut value = encode(&fields);
        let bytes = value.as_ref().map_or(0, Bytes::len);
        self.work().charge(bytes + fields.len() * 4 * SORTED_ENTRY);
        match self.page_cache_for(key).filter(|page_cache| bytes > page_cache.page_bytes()) {
            Some(page_cache) => {
                let changes = Vec::from_iter(fields.into_iter().map(|(name, field)| (name, Some(field))));
                value = self.change_pages(|| {
                    let mut hash =
                        PagedFields::new(Paged::build(page_cache, key, Kind::Hash, &[])?, self.now_ms());
                    hash.update(&changes).and_then(|()| hash.into_value())
                })?;
            }
            None => self.check_flat(bytes)?,
        }
        self.put_hash(key, value);
        Ok(())
    }

    /// Removes up to `count` expired fields from a hash in pages. If few live fields are left, it rebuilds the hash
    /// without any expired ones.
    fn purge(&mut self, key: &Bytes, count: usize) -> Result<(), Reply> {
        let (Some(page_cache), Some(Expiring::Paged(mut hash))) =
            (self.page_cache(), self.expiring(key, Kind::Hash)?)
        else {
            return Ok(());
        };
        let (expired, has_room) = (hash.expired()?, || page_cache.written_bytes() < PURGING_BYTES_MAX);
        if expired == 0 || !has_room() {
            return Ok(());
        }
        if self.rebuild(key, &mut hash, expired, REBUILT_BYTES.1)? {
            return Ok(());
        }
        let value = self.change_pages(|| {
            let mut left = count.min(expired);
            while left > 0 && has_room() {
                hash.remove_earliest(left.min(PURGED_AT_ONCE))?;
                left = left.saturating_sub(PURGED_AT_ONCE);
            }
            hash.into_value()
        })?;
        self.put_hash(key, value);
        Ok(())
    }

    /// Removes expired fields of about `bytes` bytes, and at least one. It may [rebuild](Self::rebuild) the hash
    /// instead, if `copied_bytes_max` is given. Returns whether expired fields are left.
    pub(crate) fn shed_fields(
        &mut self,
        key: &Bytes,
        bytes: usize,
        copied_bytes_max: Option<usize>,
    ) -> Result<bool, Reply> {
        let Some(Expiring::Paged(mut hash)) = self.expiring(key, Kind::Hash)? else {
            let fields = self.flat_fields(key)?;
            return self.replace_fields(key, fields).map(|()| false);
        };
        let expired = hash.expired()?;
        if let Some(bytes_max) = copied_bytes_max
            && self.rebuild(key, &mut hash, expired, bytes_max)?
        {
            return Ok(false);
        }
        let count = (bytes / hash.bytes_of(1).max(SHED_FIELD_BYTES_MIN)).max(1).min(expired);
        let value = self.change_pages(|| hash.remove_earliest(count).and_then(|()| hash.into_value()))?;
        self.put_hash(key, value);
        Ok(count < expired)
    }

    /// Replaces a hash by one of its live fields, if most of it has expired and those have at most `bytes_max` bytes.
    /// The old pages become orphans, as after a DEL. Returns whether it did. The sizes are estimated from averages, so
    /// it may give up halfway.
    fn rebuild(
        &mut self,
        key: &Bytes,
        hash: &mut PagedFields<'_>,
        expired: usize,
        bytes_max: usize,
    ) -> Result<bool, Reply> {
        let alive = hash.len()?;
        let check = |bytes| if bytes <= bytes_max { Ok(()) } else { Err(NOT_PORTABLE) };
        Ok(hash.bytes_of(expired) > REBUILT_BYTES.0.max(hash.bytes_of(alive))
            && hash.bytes_of(alive) <= bytes_max
            && read_while(hash, check).and_then(|fields| self.replace_fields(key, fields)).is_ok())
    }

    /// Stores a hash's new value, or deletes the key. The key's own expiry stays.
    fn put_hash(&mut self, key: &Bytes, value: Option<Bytes>) {
        let expiry_ms = self.expiry_ms(key);
        self.put(key, value.map(|value| Item::encoded(Kind::Hash, value, expiry_ms)));
    }
}
