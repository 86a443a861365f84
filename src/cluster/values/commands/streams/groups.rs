//! XGROUP, and how far a group has come in its stream.

use super::id::Id;
use super::records::Group;
use super::{Stream, text, wrong_options};
use crate::commands::numbers::integer;
use crate::commands::view::View;
use crate::commands::words::{Outcome, is};
use crate::reply::Reply;
use bytes::Bytes;

const NEEDS_KEY: Reply = Reply::fixed_error(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
     option to create an empty stream automatically.",
);

impl Stream<'_> {
    /// The group that a subcommand of XGROUP or XINFO names.
    pub(super) fn named_group(&mut self, args: &[Bytes]) -> Result<Group, Reply> {
        self.group(&args[3])?.ok_or_else(|| {
            let (key, name) = (text(&args[2]), text(&args[3]));
            Reply::error(format!("NOGROUP No such consumer group '{name}' for key name '{key}'"))
        })
    }

    /// The id of the stream's first entry; the least possible id if the stream is empty.
    pub(super) fn first_id(&mut self) -> Result<Id, Reply> {
        Ok(self.first_entry()?.map_or(Id::MIN, |entry| entry.id))
    }

    /// Advances a group past these newly delivered entries. `is_within` says that the group has already passed the
    /// stream's first entry.
    pub(super) fn advance(
        &mut self,
        group: &mut Group,
        ids: &[Id],
        mut is_within: bool,
    ) -> Result<(), Reply> {
        let mut first = None;
        for &id in ids {
            group.read = match group.read {
                Some(read) if is_within && !self.has_gap_from(group.last) => Some(read.saturating_add(1)),
                _ => {
                    let first = *first.insert(first.map_or_else(|| self.first_id(), Ok)?);
                    self.added_through(id, first)
                }
            };
            (group.last, is_within) = (id, true);
        }
        self.put_group(group);
        Ok(())
    }

    /// How many entries a group has yet to read, if that follows from the counters as it does in Redis.
    pub(super) fn lag(&self, group: &Group, first: Id) -> Option<i64> {
        let read = match group.read {
            _ if self.added == 0 || self.len() == 0 => return Some(0),
            _ if group.last < first && self.deleted < first => return Some(self.len() as i64),
            Some(read) if !self.has_gap_from(group.last) => read,
            _ => self.added_through(group.last, first)?,
        };
        Some(self.added.wrapping_sub(read).cast_signed())
    }

    fn has_gap_from(&self, id: Id) -> bool {
        self.len() > 0 && self.deleted != Id::MIN && id <= self.deleted
    }

    /// How many entries the stream has ever had up to an id. That is known only for ids at either end of the stream.
    fn added_through(&self, id: Id, first: Id) -> Option<u64> {
        let length = self.len() as u64;
        match id {
            _ if self.added == 0 || (length == 0 && id <= self.last) => Some(self.added),
            _ if id != Id::MIN && id < self.deleted => None,
            _ if id >= self.last => (id == self.last).then_some(self.added),
            _ if id <= first && (self.deleted == Id::MIN || self.deleted < first) => {
                Some(self.added.saturating_sub(length) + u64::from(id == first))
            }
            _ => None,
        }
    }
}

pub(crate) fn create(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (makes, read) = options(args, true)?;
    let reply = view.change_stream(&args[2], makes, |stream| {
        if args.len() > 8 {
            return Err(wrong_options(args));
        }
        let last = if args[4] == "$" { stream.last } else { Id::parse(&args[4])? };
        if stream.group(&args[3])?.is_some() {
            return Err(Reply::fixed_error("BUSYGROUP Consumer Group name already exists"));
        }
        stream.add_group(args[3].clone(), last, read.map(|read| read.min(stream.added))).map(|_| Reply::OK)
    })?;
    reply.ok_or(NEEDS_KEY)
}

pub(crate) fn setid(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let (_, read) = options(args, false)?;
    change(view, args, |stream| {
        let mut group = stream.named_group(args)?;
        if args.len() > 7 {
            return Err(wrong_options(args));
        }
        group.last = if args[4] == "$" { stream.last } else { Id::parse_bound(&args[4], 0)? };
        group.read = read.map(|read| read.min(stream.added));
        stream.put_group(&group);
        Ok(Reply::OK)
    })
}

pub(crate) fn destroy(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    change(view, args, |stream| {
        Ok(stream.group(&args[3])?.inspect(|it| stream.remove_group(it)).is_some().into())
    })
}

pub(crate) fn createconsumer(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    change(view, args, |stream| {
        let group = stream.named_group(args)?;
        let is_new = stream.consumer(&group, &args[4])?.is_none();
        if is_new {
            stream.see_consumer(&group, &args[4], false)?;
        }
        Ok(is_new.into())
    })
}

pub(crate) fn delconsumer(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    change(view, args, |stream| {
        let group = stream.named_group(args)?;
        stream.remove_consumer(&group, &args[4]).map(Reply::count)
    })
}

pub(crate) fn help(_: &mut View<'_>, _: &[Bytes]) -> Outcome {
    let lines = [
        "XGROUP <subcommand> <key> <group> ... Subcommands are:",
        "CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]: make a group that reads behind this id.",
        "CREATECONSUMER <key> <group> <consumer>: make a consumer.",
        "DELCONSUMER <key> <group> <consumer>: remove a consumer and its pending entries.",
        "DESTROY <key> <group>: remove a group.",
        "SETID <key> <group> <id|$> [ENTRIESREAD <count>]: set the id behind which a group reads.",
    ];
    Ok(Reply::Array(lines.map(Reply::Status).into()))
}

fn change(view: &mut View<'_>, args: &[Bytes], change: impl FnOnce(&mut Stream<'_>) -> Outcome) -> Outcome {
    view.change_stream(&args[2], false, change)?.ok_or(NEEDS_KEY)
}

/// Parses the options of CREATE or SETID. Returns whether MKSTREAM is given, and the count of ENTRIESREAD.
fn options(args: &[Bytes], is_create: bool) -> Result<(bool, Option<u64>), Reply> {
    let (mut words, mut makes, mut read) = (&args[5..], false, None);
    while let Some(option) = words.split_off_first() {
        match words {
            _ if is_create && is(option, "mkstream") => makes = true,
            [count, rest @ ..] if is(option, "entriesread") => match integer(count)? {
                ..-1 => return Err(Reply::fixed_error("ERR value for ENTRIESREAD must be positive or -1")),
                count => (read, words) = (u64::try_from(count).ok(), rest),
            },
            _ => return Err(wrong_options(args)),
        }
    }
    Ok((makes, read))
}
