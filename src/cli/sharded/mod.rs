//! `shell --words sharded`: a prompt for users and posts.
//! See `docs/reference/earlier-stores.md`, "The sharded store".
//!
//! Scripts parse this prompt's output, so its texts must not change. `data` has the rules about users and posts, and
//! `members` the commands about servers. The interactive shell calls this module for each line.

mod data;
mod members;

use super::exit::{CommandResult, Exit, Failure};
use super::interrupt;
use super::options::{Format, Named, Typed};
use super::output::bare;
use gtstore_client::{Bytes, Durability, Store, StoreOptions, Target};
use gtstore_protocol::types::SectorId;
use gtstore_server::console::say;
use std::io::Write;

/// The keyspace that is used, and made if need be, unless `-k` names another.
const KEYSPACE: &str = "sharded";

pub(super) const GREETING: &str = "Type 'help' for a list of commands.";
const NO_KEY: &str = "key does not exist in the KVStore";

/// Each word with its arguments and its description.
pub(super) const WORDS: [(&str, &str, &str); 11] = [
    ("join", "<address>", "gives shards to the server at <address> (hostname:port)"),
    ("leave", "<address1> ...", "has these servers hand over their shards and leave"),
    ("move", "<address> <lower> <upper>", "moves the shard [lower, upper] to the server at <address>"),
    ("query", "", "lists the shards and their servers"),
    ("get", "<key>", "prints the value of <key>"),
    ("put", "<key> <value> [user]", "sets <key> to <value>; a post is listed for [user]"),
    ("append", "<key> <value>", "appends <value> to <key>, or puts it if <key> is missing"),
    ("delete", "<key>", "deletes <key> and prints its last value; a user's posts go with the user"),
    ("multiget", "<key1> ...", "prints the values of one instant, or an error if any is missing"),
    ("multiput", "<key1> <value1> ...", "sets all of the keys, or none"),
    ("gdprdelete", "<user>", "deletes <user>, its posts and its entry in all_users"),
];

/// Returns a store for the prompt's strong keyspace.
pub(super) fn open(mut store: Store) -> Result<Store, Failure> {
    let options = store.options().clone();
    let name = if options.keyspace.is_empty() { KEYSPACE } else { &options.keyspace };
    let wrong = match store.table(Target::Any)?.keyspace(name) {
        Some((id, _)) if id.is_strong() => None,
        Some(_) => Some("is eventual"),
        None if options.keyspace.is_empty() => {
            let n = store.table(Target::Manager)?.usual_n();
            let made = store.create_strong_keyspace(name, n, Durability::Sync);
            made.map_err(|error| Failure::of(&format!("keyspace create {name} --strong"), &error))?;
            None
        }
        None => Some("does not exist"),
    };
    if let Some(wrong) = wrong {
        let text = format!(
            "these words need a strong keyspace, and {name:?} {wrong}; make one with \
             `gtstore keyspace create NAME --strong`, and choose it with -k NAME"
        );
        return Err(Failure::new(Exit::Usage, text));
    }
    interrupt::open_store(StoreOptions { keyspace: name.to_owned(), ..options })
}

/// Runs one line. A missing key or a wrong line is an answer, not a failure: scripts
/// for this prompt expect exit code 0 then.
pub(super) fn run(store: &mut Store, format: Format, out: &mut dyn Write, line: &str) -> CommandResult {
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    let what = words.iter().take(2).copied().collect::<Vec<_>>().join(" ");
    let failed = |error| Failure::of(&what, &error);
    match words[..] {
        ["help"] => help(out),
        ["query"] => members::query(store, out),
        ["get", key] => {
            let entry = store.get(key).map_err(failed)?;
            print_value(out, format, entry.value(), "Failed to Get value from server")
        }
        ["delete" | "del", key] => {
            let value = data::delete(store, key).map_err(failed)?;
            print_value(out, format, value.as_ref(), "Failed to Delete value on server")
        }
        ["put", key, ref value @ .., user] if !value.is_empty() && data::is_user(user) => {
            data::put(store, &[[key, &value.join(" ")]], Some(user)).map_err(failed)
        }
        ["put", key, ref value @ ..] if !value.is_empty() => {
            data::put(store, &[[key, &value.join(" ")]], None).map_err(failed)
        }
        ["append", key, ref text @ ..] if !text.is_empty() => {
            data::append(store, key, &text.join(" ")).map_err(failed)
        }
        ["multiput", ref pairs @ ..] if !pairs.is_empty() && pairs.len() % 2 == 0 => {
            data::put(store, pairs.as_chunks().0, None).map_err(failed)
        }
        ["multiget", ref keys @ ..] if !keys.is_empty() => {
            print_values(out, format, store.get_all(keys).map_err(failed)?)
        }
        ["gdprdelete", user] if data::is_user(user) => {
            if data::erase(store, user).map_err(failed)? {
                return Ok(writeln!(out, "Success")?);
            }
            complain(out, &format!("Failed to Delete value on server: {NO_KEY}"))
        }
        [..] => match changes(&words) {
            Some(changes) => members::change(store, changes),
            None => Ok(writeln!(out, "invalid command: {line}\ntype 'help' for a list of commands")?),
        },
    }
}

/// The changes of a valid `join`, `leave` or `move`.
fn changes(words: &[&str]) -> Option<Vec<Typed>> {
    let node = |word: &str| word.parse::<Named>().ok().filter(|node| !matches!(node, Named::Name(_)));
    let sector = |word: &str| word.parse().ok().map(SectorId);
    match *words {
        ["join", addr] => Some(vec![Typed::Join(node(addr)?)]),
        ["leave", ref addrs @ ..] if !addrs.is_empty() => {
            addrs.iter().map(|addr| node(addr).map(Typed::Leave)).collect()
        }
        ["move", addr, first, last] => {
            Some(vec![Typed::Move { to: node(addr)?, first: sector(first)?, last: sector(last)? }])
        }
        [..] => None,
    }
}

fn help(out: &mut dyn Write) -> CommandResult {
    writeln!(out, "Available commands:")?;
    for (word, arguments, description) in WORDS {
        writeln!(out, "- {}: {description}", format!("{word} {arguments}").trim_end())?;
    }
    Ok(())
}

fn print_value(out: &mut dyn Write, format: Format, value: Option<&Bytes>, failed: &str) -> CommandResult {
    let Some(value) = value else { return complain(out, &format!("{failed}: {NO_KEY}")) };
    Ok(out.write_all(&[b"Got value: ", &*bare(format, value), b"\n"].concat())?)
}

fn print_values(out: &mut dyn Write, format: Format, values: Vec<Option<Bytes>>) -> CommandResult {
    let Some(values) = values.into_iter().collect::<Option<Vec<_>>>() else {
        return complain(out, "Failed to MultiGet values on server: key(s) do not exist in the KVStore");
    };
    write!(out, "Got values: ")?;
    for value in values {
        out.write_all(&bare(format, &value))?;
        write!(out, " ")?;
    }
    Ok(writeln!(out)?)
}

/// Prints one of the prompt's fixed errors.
fn complain(out: &mut dyn Write, text: &str) -> CommandResult {
    out.flush()?;
    say(text);
    Ok(())
}
