//! A replica's side of PSYNC: it receives a snapshot, and then a thread receives the commands that follow it.
//!
//! Both go to temporary files as fast as they arrive. The source keeps in memory what a replica has not read, and
//! drops a replica that is too slow. After a break the thread resumes behind the last whole command, so it passes on
//! each command once.

use super::address::Peer;
use super::connection::{
    Connection, Dialer, Meanwhile, accepted, malformed, read_command, read_line, read_reply, request,
};
use super::sentinels::Sentinels;
use super::source::Info;
use crate::limits::{SOURCE_ACK_EVERY, SOURCE_RETRY_AFTER};
use crate::spool::Spool;
use bytes::Bytes;
use gtstore_values::reply::Reply;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The length of the mark that ends a snapshot whose size was not announced.
const MARK_BYTES: usize = 40;
/// The queue's file is emptied when it has been read to its end, if it has at least this many bytes.
const EMPTIED_BYTES_MIN: u64 = 1 << 20;

/// A place in a source's history of writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Position {
    /// The replication id. It changes when the source restarts, or becomes a master.
    pub(super) history: String,
    /// How many bytes of commands the history has had.
    pub(super) offset: u64,
}

/// A snapshot that has arrived.
pub(super) struct Received {
    pub(super) file: File,
    pub(super) position: Position,
}

/// The commands that a source sends after its snapshot. Dropping the link ends its thread.
pub(super) struct Link {
    shared: Arc<Shared>,
    queue: BufReader<Queue>,
}

/// Why a link receives no more.
#[derive(Clone, Debug)]
pub(super) enum End {
    /// The source no longer has the commands that were missed during a break.
    Gap,
    /// The source has another replication id than before or has gone back in time, so its offsets do not match the
    /// copy.
    OtherHistory,
    /// The source's sentinels have chosen this master, and the commands are still those of the old one.
    Replaced(Peer),
    Failed(String),
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    /// The queue: each command in RESP, after the offset of its end as eight bytes.
    spool: Spool,
    written_bytes: u64,
    /// The end of the last command in the queue.
    received: Position,
    /// The offset up to which all commands are in the cluster. The source is told this one.
    applied: u64,
    /// The hellos are read as they arrive, because only then is it known to which history they belong.
    sentinels: Sentinels,
    /// What has happened to the connection, for the user.
    news: Vec<String>,
    end: Option<End>,
    is_dropped: bool,
}

/// The reading end of the queue. It never waits, and gives no bytes when the queue is empty.
struct Queue {
    shared: Arc<Shared>,
    file: File,
    read_bytes: u64,
}

/// How a source answers PSYNC.
enum Start {
    Snapshot(Position),
    /// The commands go on. The history has a new id if the source has become a master.
    Continue(Option<String>),
}

/// Asks for a snapshot, and stores it. `show` is told how many bytes have arrived. Unless `follows`, the source is told
/// that no commands need to come after it.
pub(super) fn receive(
    connection: &mut Connection,
    follows: bool,
    meanwhile: Meanwhile<'_>,
    show: &mut dyn FnMut(u64),
) -> io::Result<Received> {
    let mut spool = Spool::new()?;
    if !follows {
        connection.ask(&["REPLCONF", "rdb-only", "1"], meanwhile)?;
    }
    let Start::Snapshot(position) = start(connection, None, meanwhile)? else { return Err(malformed()) };
    let mut incoming = connection.incoming(meanwhile);
    let (line, mut bytes) = (read_line(&mut incoming)?, 0);
    let mark = line.strip_prefix(b"$EOF:").filter(|mark| mark.len() == MARK_BYTES);
    let announced = || str::from_utf8(line.strip_prefix(b"$")?).ok()?.parse::<u64>().ok();
    let size = mark.map(|_| u64::MAX).or_else(announced).ok_or_else(malformed)?;
    // A snapshot of unknown size ends with `mark`. The source sends nothing after the mark until this replica
    // acknowledges the snapshot, so it is enough to compare the mark with the last bytes received.
    let mut tail = Vec::<u8>::new();
    while bytes < size && mark.is_none_or(|mark| tail != mark) {
        let piece = incoming.fill_buf()?;
        let piece = &piece[..piece.len().min(usize::try_from(size - bytes).unwrap_or(usize::MAX))];
        spool.write_all(piece)?;
        tail.extend(&piece[piece.len().saturating_sub(MARK_BYTES)..]);
        tail.drain(..tail.len().saturating_sub(MARK_BYTES));
        let length = piece.len();
        incoming.consume(length);
        bytes += length as u64;
        show(bytes);
    }
    let (file, bytes) = (spool.reader()?, bytes - mark.map_or(0, |mark| mark.len() as u64));
    file.set_len(bytes)?;
    Ok(Received { file, position })
}

fn start(
    connection: &mut Connection,
    known: Option<&Position>,
    meanwhile: Meanwhile<'_>,
) -> io::Result<Start> {
    // The replies are ignored: a server that does not know one of these options refuses it, and replicates without it.
    // The version is announced because Valkey gives no snapshot if the replica is too old for one of its keys.
    connection.ask(&["REPLCONF", "capa", "eof", "capa", "psync2"], meanwhile)?;
    connection.ask(&["REPLCONF", "version", "9.2.0"], meanwhile)?;
    let (history, next) =
        known.map_or(("?", "-1".to_owned()), |it| (&it.history, (it.offset + 1).to_string()));
    connection.send(&request(&["PSYNC", history, &next]))?;
    let reply = accepted(read_reply(&mut connection.incoming(meanwhile))?)?;
    let Reply::Line(line) = reply else { return Err(malformed()) };
    match Vec::from_iter(line.split(' '))[..] {
        ["FULLRESYNC", history, offset] => {
            let offset = offset.parse::<i64>().ok().and_then(|offset| offset.try_into().ok());
            Ok(Start::Snapshot(Position {
                history: history.to_owned(),
                offset: offset.ok_or_else(malformed)?,
            }))
        }
        ["CONTINUE"] => Ok(Start::Continue(None)),
        ["CONTINUE", history] => Ok(Start::Continue(Some(history.to_owned()))),
        _ => Err(malformed()),
    }
}

impl Link {
    /// Begins to receive the commands on a connection whose snapshot has arrived.
    pub(super) fn open(
        dialer: Dialer,
        connection: Connection,
        received: Position,
        sentinels: Sentinels,
    ) -> io::Result<Self> {
        let spool = Spool::new()?;
        let file = spool.reader()?;
        let state = State {
            spool,
            written_bytes: 0,
            received,
            applied: 0,
            sentinels,
            news: Vec::new(),
            end: None,
            is_dropped: false,
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() });
        let queue = Queue { shared: Arc::clone(&shared), file, read_bytes: 0 };
        let own = Arc::clone(&shared);
        std::thread::Builder::new().name("source".to_owned()).spawn(move || {
            let end = own.follow(&dialer, connection);
            own.lock().end = Some(end);
            own.changed.notify_all();
        })?;
        Ok(Self { shared, queue: BufReader::with_capacity(64 << 10, queue) })
    }

    /// The next command with the offset of its end, if one has arrived.
    pub(super) fn next_command(&mut self) -> io::Result<Option<(u64, Vec<Bytes>)>> {
        if self.queue.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut offset = [0; size_of::<u64>()];
        self.queue.read_exact(&mut offset)?;
        Ok(Some((u64::from_le_bytes(offset), read_command(&mut self.queue)?)))
    }

    /// Waits until a command beyond `offset` has arrived, but at most for `time`.
    pub(super) fn wait_beyond(&self, offset: u64, time: Duration) {
        let is_waiting = |state: &mut State| state.received.offset <= offset && state.end.is_none();
        drop(self.shared.changed.wait_timeout_while(self.shared.lock(), time, is_waiting));
    }

    pub(super) fn received(&self) -> Position {
        self.shared.lock().received.clone()
    }

    pub(super) fn sentinels(&self) -> Sentinels {
        self.shared.lock().sentinels.clone()
    }

    pub(super) fn acknowledge(&self, applied: u64) {
        self.shared.lock().applied = applied;
    }

    pub(super) fn take_news(&self) -> Vec<String> {
        std::mem::take(&mut self.shared.lock().news)
    }

    pub(super) fn end(&self) -> Option<End> {
        self.shared.lock().end.clone()
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.shared.lock().is_dropped = true;
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn check_wanted(&self) -> io::Result<()> {
        let dropped = || io::Error::new(ErrorKind::PermissionDenied, "the import has ended");
        if self.lock().is_dropped { Err(dropped()) } else { Ok(()) }
    }

    /// The thread: receives commands, and connects again after each break.
    fn follow(&self, dialer: &Dialer, mut connection: Connection) -> End {
        loop {
            let broken = match self.pass_on(connection) {
                Ok(broken) => broken,
                Err(end) => return end,
            };
            self.lock()
                .news
                .push(format!("the connection to the source is lost: {broken}; connecting again"));
            connection = match self.resume(dialer) {
                Ok(connection) => connection,
                Err(end) => return end,
            };
            self.lock().news.push("resumed; no change was missed".to_owned());
        }
    }

    /// Queues the commands of one connection. Returns the error that has broken it.
    fn pass_on(&self, mut connection: Connection) -> Result<io::Error, End> {
        let mut told: Option<Instant> = None;
        let mut acknowledge = |socket: &mut dyn Write| {
            self.check_wanted()?;
            if told.is_some_and(|told| told.elapsed() < SOURCE_ACK_EVERY) {
                return Ok(());
            }
            told = Some(Instant::now());
            let applied = self.lock().applied.to_string();
            socket.write_all(&request(&["REPLCONF", "ACK", &applied])).and_then(|()| socket.flush())
        };
        let (start, mut incoming) = (self.lock().received.offset, connection.incoming(&mut acknowledge));
        loop {
            let words = match read_command(&mut incoming) {
                Ok(words) => words,
                // The source has sent something that is not valid RESP. Give up, because after a reconnect it would
                // send the same bytes again.
                Err(error)
                    if error.kind() == ErrorKind::InvalidData && error.get_ref().is_some_and(is_own) =>
                {
                    return Err(End::Failed(error.to_string()));
                }
                Err(error) => return Ok(error),
            };
            let offset = start + incoming.bytes;
            let record = [&offset.to_le_bytes()[..], &request(&words)].concat();
            let mut state = self.lock();
            let State { sentinels, received, .. } = &mut *state;
            if let Some(master) = sentinels.note(&words, &received.history, Instant::now()) {
                return Err(End::Replaced(master));
            }
            state.spool.write_all(&record).map_err(|error| End::Failed(error.to_string()))?;
            state.written_bytes += record.len() as u64;
            state.received.offset = offset;
            self.changed.notify_all();
        }
    }

    /// Connects again, for as long as it takes.
    fn resume(&self, dialer: &Dialer) -> Result<Connection, End> {
        let (known, mut meanwhile) = (self.lock().received.clone(), |_: &mut dyn Write| self.check_wanted());
        loop {
            let started = self.check_wanted().and_then(|()| {
                let mut connection = dialer.dial(&mut meanwhile)?;
                if has_gone_back(&Info::ask(&mut connection, "replication", &mut meanwhile)?, &known)? {
                    return Ok(None);
                }
                start(&mut connection, Some(&known), &mut meanwhile).map(|start| Some((connection, start)))
            });
            match started {
                Ok(Some((connection, Start::Continue(history)))) => {
                    self.lock().received.history = history.unwrap_or(known.history);
                    return Ok(connection);
                }
                Ok(Some((_, Start::Snapshot(new)))) if new.history == known.history => return Err(End::Gap),
                Ok(Some((_, Start::Snapshot(_))) | None) => return Err(End::OtherHistory),
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    return Err(End::Failed(error.to_string()));
                }
                Err(_) => std::thread::sleep(SOURCE_RETRY_AFTER),
            }
        }
    }
}

/// Whether the source is a master that has less of its history than the copy, as after its machine was rolled back. Its
/// snapshot must not replace the copy. For a replica that is a passing error, because it catches up with its master.
fn has_gone_back(info: &Info, known: &Position) -> io::Result<bool> {
    let Position { history, offset } = info.position()?;
    match history == known.history && offset < known.offset {
        true if info.field("role") == Some("slave") => Err(ErrorKind::ResourceBusy.into()),
        is_behind => Ok(is_behind),
    }
}

/// Whether an error comes from parsing RESP rather than from TLS. Reconnecting cures a damaged TLS record, but not
/// malformed RESP.
fn is_own(error: &(dyn std::error::Error + Send + Sync + 'static)) -> bool {
    !error.is::<rustls::Error>()
}

impl Read for Queue {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.shared.lock();
        let unread = usize::try_from(state.written_bytes - self.read_bytes).unwrap_or(usize::MAX);
        let length = buffer.len().min(unread);
        self.file.read_exact_at(&mut buffer[..length], self.read_bytes)?;
        self.read_bytes += length as u64;
        if length == unread && self.read_bytes >= EMPTIED_BYTES_MIN {
            self.file.set_len(0)?;
            self.file.rewind()?;
            (self.read_bytes, state.written_bytes) = (0, 0);
        }
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_that_is_behind_the_copy_has_lost_data_and_a_replica_is_waited_for() {
        let gone_back = |role: &str, offset: u64| {
            let info = Info(format!("role:{role}\r\nmaster_replid:h\r\nmaster_repl_offset:{offset}\r\n"));
            has_gone_back(&info, &Position { history: "h".to_owned(), offset: 50 }).ok()
        };
        assert_eq!([gone_back("master", 49), gone_back("master", 50)], [Some(true), Some(false)]);
        assert_eq!([gone_back("slave", 49), gone_back("slave", 50)], [None, Some(false)]);
    }
}
