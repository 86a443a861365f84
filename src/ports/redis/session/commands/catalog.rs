//! COMMAND and the HELP subcommands: the table of commands, as clients read it. Cluster clients find keys by it.

use super::words::{is, map};
use bytes::Bytes;
use gtstore_values::call::Call;
use gtstore_values::commands::glob;
use gtstore_values::reply::Reply;
use gtstore_values::table::{self, Class, Database, Flags, Keys, Own, Spec};

pub(super) fn run(sub: &str, args: &[Bytes]) -> Result<Reply, Reply> {
    // The names are capped, since a long list of repeated names could make a reply of any size.
    let named = || args.iter().take(2 * table::all().count()).map(|name| find(name));
    Ok(match (sub, args) {
        ("count", _) => Reply::count(table::all().count()),
        ("" | "info", []) => Reply::Array(table::all().map(info).collect()),
        ("info", _) => Reply::Array(named().map(|found| found.map_or(Reply::Nil, info)).collect()),
        ("docs", []) => Reply::Map(table::all().map(docs).collect()),
        ("docs", _) => Reply::Map(named().flatten().map(docs).collect()),
        ("list", []) => list(|_, _| true),
        ("list", [by, filter, value]) if is(by, "filterby") && is(filter, "pattern") => {
            let pattern = glob::checked(value)?.to_ascii_lowercase();
            list(|_, spec| glob::matches(&pattern, spec.name.as_bytes()))
        }
        ("list", [by, filter, value]) if is(by, "filterby") && is(filter, "aclcat") => {
            list(|group, spec| categories(group, spec).any(|name| is(value, &name[1..])))
        }
        ("list", [by, filter, _]) if is(by, "filterby") && is(filter, "module") => list(|_, _| false),
        ("getkeys", [name, ..]) => keys(name, args)?,
        _ => return Err(Reply::SYNTAX),
    })
}

/// `CLIENT HELP` and the like.
pub(super) fn help(container: &str) -> Reply {
    let subcommands = table::find(container.as_bytes()).map_or(&[][..], |spec| spec.subcommands);
    let head = format!("{} <subcommand> [<arg> ...]. Subcommands are:", container.to_uppercase());
    let names = subcommands.iter().filter_map(|spec| Some(spec.name.split_once('|')?.1.to_uppercase()));
    Reply::bulks([head].into_iter().chain(names).map(Bytes::from))
}

/// A command or a subcommand, with its group.
fn find(name: &[u8]) -> Option<(&'static str, &'static Spec)> {
    with_subcommands().find(|(_, spec)| is(name, spec.name))
}

fn with_subcommands() -> impl Iterator<Item = (&'static str, &'static Spec)> {
    table::all()
        .flat_map(|(group, spec)| [spec].into_iter().chain(spec.subcommands).map(move |spec| (group, spec)))
}

fn list(is_meant: impl Fn(&str, &Spec) -> bool) -> Reply {
    Reply::bulks(
        with_subcommands().filter(|(group, spec)| is_meant(group, spec)).map(|(_, spec)| spec.name.into()),
    )
}

fn keys(name: &[u8], args: &[Bytes]) -> Result<Reply, Reply> {
    table::find(name).ok_or(Reply::fixed_error("ERR Invalid command specified"))?;
    let call = Call::parse(args.to_vec())
        .map_err(|_| Reply::fixed_error("ERR Invalid number of arguments specified for command"))?;
    let keys_min = match call.spec.keys {
        Keys::None => return Err(Reply::fixed_error("ERR The command has no key arguments")),
        _ if is_pubsub(call.spec) => return Err(Reply::fixed_error("ERR The command has no key arguments")),
        _ if call.spec.flags.has(Flags::SCRIPT) => 0,
        Keys::Range { .. }
        | Keys::Counted { .. }
        | Keys::CountedPairs
        | Keys::Streams
        | Keys::SourceAndStore => 1,
        Keys::TargetAndCounted => 2,
    };
    match call.keys().count() >= keys_min {
        true => Ok(Reply::bulks(call.keys().cloned())),
        false => Err(Reply::fixed_error("ERR Invalid arguments specified for command")),
    }
}

/// A command's ACL categories, as far as they follow from its flags and its group. They grant no rights.
fn categories(group: &str, spec: &Spec) -> impl Iterator<Item = &'static str> {
    let of_flags = [(Flags::WRITE, "@write"), (Flags::READONLY, "@read"), (Flags::BLOCKING, "@blocking")];
    let of_group = match group {
        _ if !spec.subcommands.is_empty() => None,
        _ if matches!(spec.class, Class::Database(Database::Wait)) => Some("@connection"),
        _ if matches!(spec.class, Class::Database(_)) => Some("@keyspace"),
        "generic" => Some("@keyspace"),
        "string" => Some("@string"),
        "bitmap" => Some("@bitmap"),
        "hyperloglog" => Some("@hyperloglog"),
        "hash" => Some("@hash"),
        "list" => Some("@list"),
        "set" => Some("@set"),
        "sorted-set" => Some("@sortedset"),
        "stream" => Some("@stream"),
        "scripting" => Some("@scripting"),
        "pubsub" => Some("@pubsub"),
        "transactions" => Some("@transaction"),
        "connection" => Some("@connection"),
        _ => None,
    };
    of_flags.into_iter().filter(|row| spec.flags.has(row.0)).map(|row| row.1).chain(of_group)
}

fn is_pubsub(spec: &Spec) -> bool {
    matches!(spec.own(), Some(Own::PubSub(_)))
}

/// A command's entry in COMMAND INFO: name, arity, flags, first key, last key, step, categories, tips, key
/// specifications and subcommands.
fn info((group, spec): (&str, &Spec)) -> Reply {
    let (places, is_movable): ([i64; 3], _) = match spec.keys {
        Keys::None => ([0; 3], false),
        Keys::Range { first, last, step } => ([first.into(), last.into(), step.into()], false),
        Keys::TargetAndCounted | Keys::SourceAndStore => ([1; 3], true),
        Keys::Counted { .. } | Keys::CountedPairs | Keys::Streams => ([0; 3], true),
    };
    let flags = [
        ("write", spec.flags.has(Flags::WRITE)),
        ("readonly", spec.flags.has(Flags::READONLY)),
        ("blocking", spec.flags.has(Flags::BLOCKING)),
        ("pubsub", is_pubsub(spec)),
        ("movablekeys", is_movable),
    ];
    let flags = flags.iter().filter(|flag| flag.1).map(|flag| Reply::Status(flag.0));
    let mut fields =
        vec![Reply::bulk(spec.name), Reply::Integer(spec.arity.into()), Reply::Set(flags.collect())];
    fields.extend(places.map(Reply::Integer));
    fields.extend([
        Reply::Set(categories(group, spec).map(Reply::Status).collect()),
        Reply::Set(Vec::new()),
        Reply::Set(Vec::new()),
        Reply::Array(spec.subcommands.iter().map(|sub| info((group, sub))).collect()),
    ]);
    Reply::Array(fields)
}

fn docs((group, spec): (&'static str, &'static Spec)) -> (Reply, Reply) {
    let summary = format!("See https://redis.io/commands/{}", spec.name.replace('|', "-"));
    let mut fields = vec![("summary", Reply::bulk(summary)), ("group", Reply::bulk(group))];
    if !spec.subcommands.is_empty() {
        fields.push((
            "subcommands",
            Reply::Map(spec.subcommands.iter().map(|sub| docs((group, sub))).collect()),
        ));
    }
    (Reply::bulk(spec.name), map(fields))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_listed_under_each_of_its_categories() {
        let has = |category: &'static str, name: &'static str| {
            let listed = run("list", &["FILTERBY", "ACLCAT", category].map(Bytes::from));
            matches!(listed, Ok(Reply::Array(names)) if names.contains(&Reply::bulk(name)))
        };
        assert!(["LIST", "write", "blocking"].into_iter().all(|category| has(category, "blpop")));
        assert!(has("sortedset", "zadd") && has("keyspace", "flushdb") && has("stream", "xinfo|groups"));
        assert!(!has("read", "blpop") && !has("keyspace", "wait") && !has("stream", "xinfo"));
    }
}
