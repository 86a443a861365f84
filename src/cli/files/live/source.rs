//! Ordinary commands to the source, beside its replication: its facts, its position, and the present values of keys.

use super::changes::Name;
use super::connection::{Connection, Dialer, Meanwhile, accepted, malformed, read_reply, request, words_of};
use super::link::Position;
use crate::files::collection::commands::Words;
use crate::interrupt;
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
    /// The value of each key, in the order in which they were asked for; `None` if it is missing.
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

    /// Reads keys in one transaction, together with the position up to which their values have all changes.
    pub(super) fn fetch(&mut self, names: &[Name]) -> io::Result<Fetched> {
        let mut requests = vec![request(&["MULTI"]), request(&["INFO", "replication"])];
        for Name { database, key } in names {
            requests.push(request(&["SELECT", &database.to_string()]));
            requests.extend([&b"DUMP"[..], b"PEXPIRETIME"].map(|name| request(&[name, key])));
        }
        requests.push(request(&["EXEC"]));
        let mut replies: Vec<Reply> =
            self.ask(&requests)?.into_iter().map(accepted).collect::<io::Result<_>>()?;
        let Some(Reply::Array(results)) = replies.pop() else { return Err(malformed()) };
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

/// The command that gives a group the progress in its row of XINFO GROUPS.
fn set_progress(key: &Bytes, group: &Reply) -> Option<Words> {
    let Reply::Array(items) = group else { return None };
    let field = |wanted: &'static str| match items.chunks(2).find(|pair| pair[0] == Reply::bulk(wanted))? {
        [_, Reply::Bulk(word)] => Some(word.clone()),
        [_, Reply::Integer(number)] => Some(number.to_string().into()),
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

    pub(super) fn position(&self) -> io::Result<Position> {
        let offset = self.number("master_repl_offset");
        let (history, offset) = self.field("master_replid").zip(offset).ok_or_else(malformed)?;
        Ok(Position { history: history.to_owned(), offset })
    }
}
