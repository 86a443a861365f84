//! Ordinary commands to the source, beside its replication: its facts, its position, and the present values of keys.

use super::changes::Name;
use super::connection::{
    Connection, Dialer, Meanwhile, accepted, malformed, read_reply, request, value_of, words_of,
};
use super::link::Position;
use super::patience::passing;
use super::survey::inner;
use crate::files::collection::commands::Words;
use crate::interrupt;
use crate::limits::SOURCE_PIPELINE_BYTES;
use bytes::Bytes;
use gtstore_values::reply::Reply;
use std::io::{self, Write};

/// A source, and a connection to it that is opened again after any error.
pub(super) struct Source {
    pub(super) dialer: Dialer,
    connection: Option<Connection>,
}

/// The reply to INFO.
#[derive(Clone)]
pub(super) struct Info(pub(super) String);

/// The values of some keys at one moment.
pub(super) struct Fetched {
    pub(super) position: Position,
    /// The value of each key, in the order in which they were asked for; `None` if it is missing. Keys at
    /// the end that were not read have no place here.
    pub(super) values: Vec<Option<Dumped>>,
}

pub(super) struct Dumped {
    /// The reply to DUMP.
    pub(super) payload: Bytes,
    pub(super) expiry_ms: Option<u64>,
}

/// Ends a wait for the source at Ctrl-C.
pub(super) fn unless_interrupted(_: &mut dyn Write) -> io::Result<()> {
    if interrupt::is_raised() { Err(io::Error::other("interrupted")) } else { Ok(()) }
}

impl Source {
    pub(super) fn new(dialer: Dialer) -> Self {
        Self { dialer, connection: None }
    }

    pub(super) fn info(&mut self, section: &str) -> io::Result<Info> {
        Info::of(self.ask(&[request(&["INFO", section])])?.pop())
    }

    /// The source's current replication id and offset, and the INFO that has them. Fails if the source is itself a
    /// replica that has lost its master, because its offset may then be out of date.
    pub(super) fn position(&mut self) -> io::Result<(Position, Info)> {
        let info = self.info("replication")?;
        if info.field("master_link_status") == Some("down") {
            return Err(io::Error::other("it is a replica, and has lost its master"));
        }
        Ok((info.position()?, info))
    }

    /// Reads keys at one moment, together with the position up to which their values have all changes. It may read only
    /// the first keys.
    pub(super) fn fetch(&mut self, mut names: &[Name]) -> io::Result<Fetched> {
        let info = || request(&["INFO", "replication"]);
        let reads = |Name { database, key }: &Name| {
            let select = request(&["SELECT", &database.to_string()]);
            [select, request(&[&b"DUMP"[..], key]), request(&[&b"PEXPIRETIME"[..], key])]
        };
        let requests = [request(&["MULTI"]), info()].into_iter().chain(names.iter().flat_map(reads));
        let replies = self.ask(&Vec::from_iter(requests.chain([request(&["EXEC"])])))?;
        let results = if replies.iter().any(|reply| is_error(reply, "OOM")) {
            // Up to 7.2, a full Redis refuses even reads in a transaction. Without one they are of one moment if the
            // position is the same before and after them, which is likely if the source reads all requests at once.
            let mut bytes = 0;
            let fits = |name: &&Name| {
                bytes += reads(name).concat().len();
                bytes <= SOURCE_PIPELINE_BYTES
            };
            names = &names[..names.iter().take_while(fits).count().max(1)];
            let requests = [info()].into_iter().chain(names.iter().flat_map(reads)).chain([info()]);
            let mut results = self.ask(&Vec::from_iter(requests))?;
            if Info::of(results.pop())?.position()? != Info::of(results.first().cloned())?.position()? {
                return Err(passing("it is full, and was written while a key was read"));
            }
            results
        } else {
            let mut replies: Vec<Reply> = replies.into_iter().map(accepted).collect::<io::Result<_>>()?;
            let Some(Reply::Array(results)) = replies.pop() else { return Err(malformed()) };
            results
        };
        let mut results = results.into_iter().map(accepted);
        let position = Info::of(results.next().transpose()?)?.position()?;
        let mut next = || results.next().ok_or_else(malformed)?;
        let value = |_| match (next()?, next()?, next()?) {
            (_, Reply::Nil, _) | (_, _, Reply::Integer(-2)) => Ok(None),
            (_, Reply::Bulk(payload), Reply::Integer(ms)) => {
                Ok(Some(Dumped { payload, expiry_ms: ms.try_into().ok() }))
            }
            (_, _, _) => Err(malformed()),
        };
        Ok(Fetched { position, values: names.iter().map(value).collect::<io::Result<_>>()? })
    }

    /// The keys that a command names.
    pub(super) fn keys_of(&mut self, words: &[Bytes]) -> io::Result<Vec<Bytes>> {
        let question = [&[Bytes::from("COMMAND"), Bytes::from("GETKEYS")][..], words].concat();
        match self.ask(&[request(&question)])?.pop().ok_or_else(malformed)? {
            Reply::Error(error) if error.text.contains("no key arguments") => Ok(Vec::new()),
            reply => words_of(accepted(reply)?).ok_or_else(malformed),
        }
    }

    /// For each Redis stream in `names`, the XGROUP SETID commands that copy its consumer groups' read positions from
    /// the source. A key that is no longer a stream gets no commands.
    pub(super) fn group_counts(&mut self, names: &[&Name]) -> io::Result<Vec<Vec<Words>>> {
        let questions = |name: &&Name| {
            [
                request(&["SELECT", &name.database.to_string()]),
                request(&[&b"XINFO"[..], b"GROUPS", &name.key]),
            ]
        };
        let replies = self.ask(&Vec::from_iter(names.iter().flat_map(questions)))?;
        let commands = |(name, reply): (&&Name, Reply)| match reply {
            Reply::Array(groups) => {
                groups.iter().map(|group| set_progress(&name.key, group).ok_or_else(malformed)).collect()
            }
            Reply::Error(error)
                if error.text.contains("no such key") || error.text.starts_with("WRONGTYPE") =>
            {
                Ok(Vec::new())
            }
            other => accepted(other).and(Err(malformed())),
        };
        names.iter().zip(replies.into_iter().skip(1).step_by(2)).map(commands).collect()
    }

    /// Like [`ask_in`](Self::ask_in), but an error reply fails. A key that is gone or has been replaced gives nil.
    pub(super) fn run(&mut self, database: u64, requests: Vec<Vec<u8>>) -> io::Result<Vec<Reply>> {
        let is_gone = |reply: &Reply| is_error(reply, "ERR no such key") || is_error(reply, "WRONGTYPE");
        let result = |reply| if is_gone(&reply) { Ok(Reply::Nil) } else { accepted(reply) };
        self.ask_in(database, requests)?.into_iter().map(result).collect()
    }

    /// Sends requests to a database. Database 0 is not selected, since a proxy may lack SELECT, so it must come first.
    pub(super) fn ask_in(&mut self, database: u64, mut requests: Vec<Vec<u8>>) -> io::Result<Vec<Reply>> {
        if database == 0 || requests.is_empty() {
            return self.ask(&requests);
        }
        requests.insert(0, request(&["SELECT", &database.to_string()]));
        let mut replies = self.ask(&requests)?;
        accepted(replies.remove(0)).map(|_| replies)
    }

    /// Sends requests as one pipeline, and returns a reply for each.
    fn ask(&mut self, requests: &[Vec<u8>]) -> io::Result<Vec<Reply>> {
        let mut meanwhile = unless_interrupted;
        let mut connection = self.connection.take().map_or_else(|| self.dialer.dial(&mut meanwhile), Ok)?;
        connection.send(&requests.concat())?;
        let mut incoming = connection.incoming(&mut meanwhile);
        let replies = requests.iter().map(|_| read_reply(&mut incoming)).collect::<io::Result<_>>()?;
        self.connection = Some(connection);
        Ok(replies)
    }
}

pub(super) fn is_error(reply: &Reply, start: &str) -> bool {
    matches!(reply, Reply::Error(error) if error.text.starts_with(start))
}

/// The command that gives a group the progress in its row of XINFO GROUPS.
fn set_progress(key: &Bytes, group: &Reply) -> Option<Words> {
    let field = |wanted| match value_of(group, wanted)? {
        Reply::Bulk(word) => Some(word.clone()),
        Reply::Integer(number) => Some(number.to_string().into()),
        _ => Some("-1".into()),
    };
    let (group, last, read) = (field("name")?, field("last-delivered-id")?, field("entries-read")?);
    Some(vec!["XGROUP".into(), "SETID".into(), key.clone(), group, last, "ENTRIESREAD".into(), read])
}

impl Info {
    pub(super) fn ask(
        connection: &mut Connection,
        section: &str,
        meanwhile: Meanwhile<'_>,
    ) -> io::Result<Self> {
        Self::of(Some(connection.ask(&["INFO", section], meanwhile)?))
    }

    fn of(reply: Option<Reply>) -> io::Result<Self> {
        let Reply::Bulk(text) = accepted(reply.ok_or_else(malformed)?)? else { return Err(malformed()) };
        Ok(Self(String::from_utf8_lossy(&text).into_owned()))
    }

    /// Each name with its value.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.lines().filter_map(|line| line.split_once(':'))
    }

    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.fields().find(|field| field.0 == name).map(|field| field.1)
    }

    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }

    /// The major and the minor number in a field such as `redis_version`, or zeros.
    pub(super) fn version(&self, name: &str) -> (u32, u32) {
        let mut numbers = self.field(name).unwrap_or_default().split('.').map(|it| it.parse().unwrap_or(0));
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }

    /// Whether the server is older than Redis 7.0, whose replication is the first that an import can follow.
    pub(super) fn is_old(&self) -> bool {
        self.version("redis_version") < (7, 0)
    }

    /// The number of each database that has keys, with its counts.
    pub(super) fn databases(&self) -> impl Iterator<Item = (u64, &str)> {
        self.fields().filter_map(|(name, counts)| Some((name.strip_prefix("db")?.parse().ok()?, counts)))
    }

    /// The number of each database that has keys, with how many of them have no TTL.
    pub(super) fn lasting_keys(&self) -> impl Iterator<Item = (u64, u64)> {
        self.databases().filter_map(|(database, counts)| {
            let count = |name| inner(counts, name)?.parse::<u64>().ok();
            Some((database, count("keys")?.saturating_sub(count("expires")?)))
        })
    }

    pub(super) fn position(&self) -> io::Result<Position> {
        let offset = self.number("master_repl_offset");
        let (history, offset) = self.field("master_replid").zip(offset).ok_or_else(malformed)?;
        Ok(Position { history: history.to_owned(), offset })
    }
}
