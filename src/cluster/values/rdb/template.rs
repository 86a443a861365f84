//! Redis' hashes with templates. A template has the names of the fields, and a hash has only the values.

use super::collection::parsed;
use super::packed::{Entries, Packing};
use super::reader::{Reader, STRING_STEPS};
use super::{Part, Take, damaged, unsupported};
use crate::limits::RDB_TEMPLATES_BYTES_MAX;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// The names of a hash's fields. A name is `None` if it is too long.
type Template = Arc<[Option<Bytes>]>;

/// Where the names of a hash's fields are.
#[derive(Clone, Copy)]
pub(super) enum Names {
    /// Before its values, as in a payload.
    Own,
    /// In one of the snapshot's templates, whose id comes before the values.
    Shared,
}

/// The templates at the start of a snapshot.
#[derive(Default)]
pub(super) struct Templates {
    by_id: BTreeMap<u64, Template>,
    /// Their memory, with that of the template that is being read.
    bytes: usize,
}

impl Reader<'_> {
    /// Reads a template, and keeps it for the hashes that follow.
    pub(super) fn shared_template(&mut self) -> io::Result<()> {
        let (id, template) = (self.length()?, self.plain_names()?);
        self.templates.by_id.insert(id, template).map_or(Ok(()), |_| Err(damaged()))
    }

    pub(super) fn templated(&mut self, names: Names, is_packed: bool, take: Take<'_>) -> io::Result<()> {
        let own = match names {
            Names::Own => Some(self.own_template()?),
            Names::Shared => None,
        };
        let mut field = |name: &Option<Bytes>, value: Option<Bytes>| {
            let field =
                name.clone().zip(value).map(|(name, value)| Part::Field { name, value, expiry_ms: None });
            take(field.unwrap_or(Part::TooLarge))
        };
        if !is_packed {
            let template = own.map_or_else(|| self.length().and_then(|id| self.template(id)), Ok)?;
            return template.iter().try_for_each(|name| field(name, self.string()?));
        }
        let Some(bytes) = self.packed_string()? else { return field(&None, None) };
        let mut values = Entries::new(Packing::Listpack, &bytes)?;
        // A listpack begins with an id even if the hash has its own names.
        let id = values.word()?;
        for name in &*own.map_or_else(|| self.template(parsed(&id)?), Ok)? {
            self.spend(STRING_STEPS)?;
            field(name, Some(values.word()?))?;
        }
        values.next_entry()?.map_or(Ok(()), |_| Err(damaged()))
    }

    /// Reads a tag, and then the names in a listpack or one by one.
    fn own_template(&mut self) -> io::Result<Template> {
        let before = self.templates.bytes;
        let template = match self.length()? {
            0 => self.packed_names(),
            1 => self.plain_names(),
            _ => Err(damaged()),
        };
        self.templates.bytes = before;
        template
    }

    fn packed_names(&mut self) -> io::Result<Template> {
        let bytes = self.packed_string()?.ok_or_else(too_large)?;
        let (mut entries, mut names) = (Entries::new(Packing::Listpack, &bytes)?, Vec::new());
        while let Some(name) = entries.next_entry()? {
            names.push(self.held(Some(name))?);
        }
        Ok(names.into())
    }

    fn plain_names(&mut self) -> io::Result<Template> {
        match self.length()? {
            0 => Err(damaged()),
            count => (0..count).map(|_| self.string().and_then(|name| self.held(name))).collect(),
        }
    }

    /// Counts the work and the memory of a name.
    fn held(&mut self, name: Option<Bytes>) -> io::Result<Option<Bytes>> {
        self.spend(2 * STRING_STEPS)?;
        self.templates.bytes += 2 * size_of::<Bytes>() + name.as_ref().map_or(0, Bytes::len);
        if self.templates.bytes > RDB_TEMPLATES_BYTES_MAX { Err(too_large()) } else { Ok(name) }
    }

    fn template(&self, id: u64) -> io::Result<Template> {
        self.templates.by_id.get(&id).cloned().ok_or_else(damaged)
    }
}

fn too_large() -> io::Error {
    unsupported("the templates of its hashes are too large".into())
}
