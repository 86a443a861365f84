//! `audit`: the audit trails of all servers, merged by time. Only one page of each trail is in memory at a time.

use super::driver::{Driver, label, no_manager};
use crate::ask::ask_labels;
use crate::direct::{Direct, Endpoint, NoReply};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::options::Format;
use crate::output::{Output, cell};
use gtstore_admin::names::Names;
use gtstore_admin::servers::json_server;
use gtstore_admin::survey::REPLY_TIMEOUT_MS;
use gtstore_client::{Bytes, Store};
use gtstore_net::clock;
use gtstore_protocol::text::{counted, escaped};
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::operator::{AuditCursor, OperatorReply, OperatorRequest, Trail};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::io::Write;

/// How long a server may take to send one page. It may have to read past both files of a trail to find the page.
const PAGE_MS: u32 = 5000;

/// Which lines of the audit the user has asked for.
pub(crate) struct Selection {
    pub(crate) trails: Vec<Trail>,
    /// The greatest age of a line, in milliseconds.
    pub(crate) within_ms: Option<u64>,
    pub(crate) user: Option<String>,
}

type Entry = Map<String, Value>;

/// The unread part of one trail of one server.
struct Source {
    at: Endpoint,
    trail: Trail,
    lines: Bytes,
    next: Option<AuditCursor>,
}

struct Reader<'a> {
    direct: &'a mut Direct,
    since: WallMs,
    /// The servers whose lines are missing or incomplete, each with the reason.
    failed: Vec<(Endpoint, NoReply)>,
}

pub(crate) fn audit(store: &mut Store, out: &mut Output<'_>, wanted: &Selection) -> CommandResult {
    let mut driver = Driver::contact(store)?;
    let directory = driver.directory(store)?;
    let names = store.within_ms(REPLY_TIMEOUT_MS, |store| ask_labels(store, out.format));
    let since = WallMs(wanted.within_ms.map_or(0, |ms| clock::wall().0.saturating_sub(ms)));
    let mut reader = Reader { direct: driver.direct()?, since, failed: Vec::new() };
    let all = directory.endpoints();
    let mut sources = reader.open(all.clone(), &wanted.trails)?;
    // The next entry of each source, by time.
    let mut heads = BTreeMap::new();
    let head = |at: usize, entry: Entry| ((field(&entry, "time"), at), entry);
    for (at, source) in sources.iter_mut().enumerate() {
        heads.extend(reader.next(source)?.map(|entry| head(at, entry)));
    }
    while let Some(((_, at), entry)) = heads.pop_first() {
        if wanted.user.as_ref().is_none_or(|user| entry.get("user").is_some_and(|by| by == user)) {
            print(out, &sources[at], &names, entry)?;
        }
        heads.extend(reader.next(&mut sources[at])?.map(|entry| head(at, entry)));
    }
    let verdict = reader.verdict(all.len(), &names);
    if !directory.managers.is_empty() {
        return verdict;
    }
    verdict.unwrap_or_else(warn);
    Err(no_manager().followed_by("The managers' lines are missing."))
}

impl Reader<'_> {
    /// Fetches the first page of each trail from each server. A server that fails is not asked for further trails.
    fn open(&mut self, mut servers: Vec<Endpoint>, trails: &[Trail]) -> Result<Vec<Source>, Failure> {
        let mut sources = Vec::new();
        for &trail in trails {
            let request = OperatorRequest::Audit { trail, since: self.since, after: None };
            for (at, reply) in servers.iter().zip(self.direct.ask(&servers, &request, PAGE_MS)?) {
                let mut source = Source { at: at.clone(), trail, lines: Bytes::new(), next: None };
                self.fill(&mut source, reply);
                sources.push(source);
            }
            servers.retain(|at| !self.has_failed(at));
        }
        Ok(sources)
    }

    fn next(&mut self, source: &mut Source) -> Result<Option<Entry>, Failure> {
        loop {
            while !source.lines.is_empty() {
                let end = source.lines.iter().position(|&byte| byte == b'\n');
                let line = source.lines.split_to(end.map_or(source.lines.len(), |at| at + 1));
                match serde_json::from_slice(&line) {
                    Ok(entry) => return Ok(Some(entry)),
                    Err(_) => self.fail(
                        source,
                        NoReply::Silent(format!("a line of '{}' is damaged", source.trail.name())),
                    ),
                }
            }
            let Some(after) = source.next.take() else { return Ok(None) };
            let request =
                OperatorRequest::Audit { trail: source.trail, since: self.since, after: Some(after) };
            let reply = self.direct.ask_one(&source.at, &request, PAGE_MS)?;
            self.fill(source, reply);
        }
    }

    fn fill(&mut self, source: &mut Source, reply: Result<OperatorReply, NoReply>) {
        match reply {
            Ok(OperatorReply::Audit(page)) => {
                (source.lines, source.next) = (page.lines, page.next);
                if page.has_gap {
                    let why = format!("a file of '{}' was removed while it was read", source.trail.name());
                    self.fail(source, NoReply::Silent(why));
                }
            }
            Ok(
                OperatorReply::Release(_)
                | OperatorReply::Diagnostics(_)
                | OperatorReply::RoundTrips(_)
                | OperatorReply::Survivor(_)
                | OperatorReply::DatabaseOptions(_),
            ) => {
                self.fail(source, NoReply::unexpected());
            }
            Err(why) => self.fail(source, why),
        }
    }

    fn fail(&mut self, source: &Source, why: NoReply) {
        if !self.has_failed(&source.at) {
            self.failed.push((source.at.clone(), why));
        }
    }

    fn has_failed(&self, server: &Endpoint) -> bool {
        self.failed.iter().any(|(at, _)| at == server)
    }

    /// Fails unless the output was complete. `servers` is the number of servers asked. If all of them gave the same
    /// refusal, it is reported once.
    fn verdict(&self, servers: usize, names: &Names) -> CommandResult {
        let Some((at, first)) = self.failed.first() else { return Ok(()) };
        if matches!(first, NoReply::Refused(_))
            && self.failed.iter().filter(|it| it.1 == *first).count() == servers
        {
            return Err(Failure::error(format!("{at}: {first}")));
        }
        self.failed.iter().for_each(|(at, why)| warn(names.label_text(&format!("{at}: {why}"))));
        let text = format!("lines of {} are missing", counted(self.failed.len() as u64, "server"));
        Err(Failure::new(Exit::Unavailable, text))
    }
}

/// A field as text that is safe on a terminal, since clients choose user names and keys.
fn field(entry: &Entry, name: &str) -> String {
    cell(entry.get(name).and_then(Value::as_str).map(|text| escaped(text.as_bytes())))
}

fn print(out: &mut Output<'_>, source: &Source, names: &Names, mut entry: Entry) -> CommandResult {
    let (server, addr, trail) =
        (names.label_text(&label(source.at.server)), &source.at.addr, source.trail.name());
    if out.format == Format::Json {
        entry.insert("trail".to_owned(), trail.into());
        entry.extend(json_server(&source.at));
        return out.json(entry);
    }
    let [time, user, from, protocol, action, detail] =
        ["time", "user", "from", "protocol", "action", "detail"].map(|name| field(&entry, name));
    let count = entry.get("count").and_then(Value::as_u64).unwrap_or(1);
    if out.format == Format::Plain {
        return Ok(writeln!(
            out,
            "{time}\t{addr}\t{trail}\t{user}\t{from}\t{protocol}\t{action}\t{detail}\t{count}"
        )?);
    }
    let repeats = if count > 1 { format!(" ({count} times)") } else { String::new() };
    Ok(writeln!(out, "{time}  {server:<7} {addr}  {trail:<8}  {user}  {from}  {action}: {detail}{repeats}")?)
}
