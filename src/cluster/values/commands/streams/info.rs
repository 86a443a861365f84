//! XINFO.

use super::id::Id;
use super::records::{Group, Pending};
use super::{Entry, Stream, first, number, wrong_options};
use crate::commands::numbers::integer;
use crate::commands::view::View;
use crate::commands::words::{NO_SUCH_KEY, Outcome, is};
use crate::reply::Reply;
use bytes::Bytes;

/// How many entries FULL shows in each list, unless it has a COUNT.
const FULL_COUNT: usize = 10;

type Fields = Vec<(&'static str, Reply)>;

pub(crate) fn stream(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    read(view, args, |stream| {
        let count = match &args[3..] {
            [] => None,
            [full] if is(full, "full") => Some(FULL_COUNT),
            [full, option, count] if is(full, "full") && is(option, "count") => {
                let count = integer(count)?.try_into().unwrap_or(FULL_COUNT);
                Some(if count == 0 { usize::MAX } else { count })
            }
            _ => return Err(wrong_options(args)),
        };
        // Clients expect the sizes of the radix tree in which Redis stores a stream. There is no such tree here, so
        // report the sizes that it would have.
        let (first_id, nodes) = (stream.first_id()?, stream.len().div_ceil(stream.trees.trim_step()));
        let mut fields = vec![
            ("length", Reply::count(stream.len())),
            ("radix-tree-keys", Reply::count(nodes)),
            ("radix-tree-nodes", Reply::count(nodes + 1)),
            ("last-generated-id", stream.last.into()),
            ("max-deleted-entry-id", stream.deleted.into()),
            ("entries-added", number(stream.added)),
            ("recorded-first-entry-id", first_id.into()),
        ];
        if let Some(count) = count {
            let entries = stream.entries(first(0..stream.len(), count))?;
            fields.push(("entries", stream.show_all(&entries)?));
            let groups =
                stream.groups()?.into_iter().map(|group| full_group(stream, &group, first_id, count));
            fields.push(("groups", Reply::Array(groups.collect::<Result<_, _>>()?)));
        } else {
            let (groups, first, last) = (stream.count_groups()?, stream.first_entry()?, stream.last_entry()?);
            let show = |entry: Option<Entry>| entry.map_or(Ok(Reply::Nil), |entry| stream.show(&entry));
            fields.extend([
                ("groups", Reply::count(groups)),
                ("first-entry", show(first)?),
                ("last-entry", show(last)?),
            ]);
        }
        Ok(map(fields))
    })
}

pub(crate) fn groups(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    read(view, args, |stream| {
        let first_id = stream.first_id()?;
        let rows = stream.groups()?.into_iter().map(|group| {
            let mut fields = vec![
                ("name", Reply::Bulk(group.name.clone())),
                ("consumers", Reply::count(stream.count_consumers(&group)?)),
                ("pending", Reply::count(stream.pending_span(&group, None, (Id::MIN, Id::MAX))?.len())),
            ];
            fields.extend(progress(stream, &group, first_id));
            Ok(map(fields))
        });
        rows.collect::<Result<_, _>>().map(Reply::Array)
    })
}

pub(crate) fn consumers(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    read(view, args, |stream| {
        let (group, now_ms) = (stream.named_group(args)?, stream.now_ms);
        let since = |ms: u64| number(now_ms.saturating_sub(ms));
        let rows = stream.consumers(&group)?.into_iter().map(|(consumer, owned)| {
            map(vec![
                ("name", Reply::Bulk(consumer.name)),
                ("pending", Reply::count(owned.len())),
                ("idle", since(consumer.seen_ms)),
                ("inactive", consumer.active_ms.map_or(Reply::Integer(-1), since)),
            ])
        });
        Ok(Reply::Array(rows.collect()))
    })
}

pub(crate) fn help(_: &mut View<'_>, _: &[Bytes]) -> Outcome {
    let lines = [
        "XINFO <subcommand> <key> ... Subcommands are:",
        "CONSUMERS <key> <group>: the consumers of a group.",
        "GROUPS <key>: the groups of a stream.",
        "STREAM <key> [FULL [COUNT <count>]]: the stream, and with FULL its entries, groups and consumers.",
    ];
    Ok(Reply::Array(lines.map(Reply::Status).into()))
}

fn full_group(stream: &mut Stream<'_>, group: &Group, first_id: Id, count: usize) -> Outcome {
    let list = |pending: Vec<Pending>, has_names: bool| {
        let row = |it: Pending| {
            let name = has_names.then_some(Reply::Bulk(it.consumer));
            let cells =
                [Some(it.id.into()), name, Some(number(it.delivered_ms)), Some(number(it.deliveries))];
            Reply::Array(cells.into_iter().flatten().collect())
        };
        Reply::Array(pending.into_iter().map(row).collect())
    };
    let mut consumers = Vec::new();
    for (consumer, owned) in stream.consumers(group)? {
        let pending = stream.pending_at(group, Some(&consumer.name), first(owned.clone(), count))?;
        consumers.push(map(vec![
            ("name", Reply::Bulk(consumer.name)),
            ("seen-time", number(consumer.seen_ms)),
            ("active-time", consumer.active_ms.map_or(Reply::Integer(-1), number)),
            ("pel-count", Reply::count(owned.len())),
            ("pending", list(pending, false)),
        ]));
    }
    let span = stream.pending_span(group, None, (Id::MIN, Id::MAX))?;
    let mut fields = vec![("name", Reply::Bulk(group.name.clone()))];
    fields.extend(progress(stream, group, first_id));
    fields.extend([
        ("pel-count", Reply::count(span.len())),
        ("pending", list(stream.pending_at(group, None, first(span, count))?, true)),
        ("consumers", Reply::Array(consumers)),
    ]);
    Ok(map(fields))
}

fn progress(stream: &Stream<'_>, group: &Group, first_id: Id) -> Fields {
    vec![
        ("last-delivered-id", group.last.into()),
        ("entries-read", group.read.map_or(Reply::Nil, number)),
        ("lag", stream.lag(group, first_id).map_or(Reply::Nil, Reply::Integer)),
    ]
}

fn map(fields: Fields) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

fn read(view: &View<'_>, args: &[Bytes], read: impl FnOnce(&mut Stream<'_>) -> Outcome) -> Outcome {
    view.read_stream(&args[2], read)?.ok_or(NO_SUCH_KEY)
}
