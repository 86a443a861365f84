//! `import`: every key of a file, pipelined, with a count at the end.

use super::FAILURES_TOLD;
use super::feed::{Feed, Next};
use super::lines::{Line, format_of_name, parse_line, sniff};
use crate::cli::ask::{ask_table, settings_in};
use crate::cli::exit::{CommandResult, Exit, Failure, exit_of};
use crate::cli::options::{FileFormat, Format};
use crate::cli::output::{object, print_json};
use crate::cli::progress::Progress;
use crate::client::{Call, CallId, Context, Error, ErrorKind, Outcome, Store};
use crate::limits::IMPORT_LINE_BYTES_MAX;
use crate::ring::Conflict;
use crate::shell::blocking::{IN_FLIGHT, IN_FLIGHT_BYTES, entry, written};
use crate::shell::clock::Clock;
use crate::shell::console::say;
use crate::text::quoted;
use crate::types::WallMs;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};

/// The import stops after this many consecutive keys without a reply from any server. It exceeds the number in
/// flight, since those all fail together when a single server is lost.
const SILENT_KEYS_MAX: u64 = 2 * IN_FLIGHT as u64;
/// Some systems start UTF-8 files with this mark. It is not part of the text.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// An import under way.
struct Import {
    conflict: Conflict,
    waiting: BTreeMap<CallId, Waiting>,
    waiting_bytes: usize,
    stored: u64,
    /// Values skipped because the key already had them.
    there: u64,
    /// Values skipped because they had expired.
    expired: u64,
    clock: Clock,
    failed: u64,
    /// The first failure's exit code is the command's.
    exit: Exit,
    silence: Option<Silence>,
}

/// A run of consecutive keys without a reply from any server.
#[derive(Clone, Copy)]
struct Silence {
    keys: u64,
    /// The lowest line number in the run.
    from_line: u64,
}

/// A line in flight.
struct Waiting {
    key: Vec<u8>,
    /// Its number in the file.
    line: u64,
    /// Bytes of key and value.
    size: usize,
    /// When the value expires.
    expiry: Option<WallMs>,
    step: Step,
}

/// The request that a line waits for.
enum Step {
    /// In a `siblings` keyspace the key is read first, and the value written only if it is missing. A blind put
    /// would add a duplicate sibling with every import.
    Looking { value: Vec<u8> },
    /// The put is in flight.
    Writing,
}

/// `import FILE|-`.
pub(crate) fn import(
    store: &mut Store,
    out: &mut dyn Write,
    output: Format,
    file: &str,
    format: Option<FileFormat>,
) -> CommandResult {
    let (input, total): (Box<dyn Read + Send>, Option<u64>) = if file == "-" {
        (Box::new(io::stdin()), None)
    } else {
        let opened = File::open(file)
            .map_err(|error| Failure::new(Exit::Error, format!("cannot open {file}: {error}")))?;
        let total = opened.metadata().ok().filter(std::fs::Metadata::is_file).map(|meta| meta.len());
        (Box::new(opened), total)
    };
    let conflict = settings_in(&ask_table(store)?, store)?.conflict;
    let format = format.or_else(|| format_of_name(file));
    let mut progress = Progress::new("importing", "values", total);
    let waker = store.waker();
    // If waking fails, the poll is broken too and reports the error.
    let mut feed = Feed::start(input, move || drop(waker.wake()))?;
    let mut import = Import::new(conflict);
    // Even after an error, the requests in flight are awaited and counted.
    let name = if file == "-" { "standard input" } else { file };
    let ended = store.insisting(|store| {
        let ended = import.read(store, &mut feed, name, format, &mut progress);
        ended.and(import.drain(store))
    });
    let ended = ended.and(import.silent().map_or(Ok(()), |silence| Err(silence.failure(name))));
    progress.clear();
    import.tell_count(out, output, &progress)?;
    // Flush, so that the result precedes any message on standard error.
    out.flush()?;
    if import.failed as usize > FAILURES_TOLD {
        say(format_args!("gtstore: {} more failed", import.failed as usize - FAILURES_TOLD));
    }
    match (import.exit, ended) {
        (Exit::Ok, ended) => ended,
        (exit, Ok(())) => Err(Failure::new(exit, "")),
        (exit, Err(failure)) => Err(Failure { exit, ..failure }),
    }
}

impl Import {
    fn new(conflict: Conflict) -> Self {
        Self {
            conflict,
            waiting: BTreeMap::new(),
            waiting_bytes: 0,
            stored: 0,
            there: 0,
            expired: 0,
            clock: Clock::start(),
            failed: 0,
            exit: Exit::Ok,
            silence: None,
        }
    }

    /// A server replied. Once the import has stopped, late replies must not erase the line to resume from.
    fn end_silence(&mut self) {
        if self.silent().is_none() {
            self.silence = None;
        }
    }

    /// The current run of unanswered keys, if it is long enough to stop the import.
    fn silent(&self) -> Option<Silence> {
        self.silence.filter(|silence| silence.keys >= SILENT_KEYS_MAX)
    }

    /// Imports lines until the input ends or the servers stop replying.
    fn read(
        &mut self,
        store: &mut Store,
        feed: &mut Feed,
        name: &str,
        mut format: Option<FileFormat>,
        progress: &mut Progress,
    ) -> CommandResult {
        let mut at = 0;
        for number in 1u64.. {
            let Some(line) = self.next_line(store, feed, (number, name))? else { break };
            at += line.len() as u64 + 1;
            let text = line.strip_suffix(b"\r").unwrap_or(&line);
            let text = text.strip_prefix(BYTE_ORDER_MARK).filter(|_| number == 1).unwrap_or(text);
            if text.is_empty() {
                continue;
            }
            let format = *format.get_or_insert_with(|| sniff(text));
            match parse_line(format, text) {
                Ok(line) if line.expiry.is_some_and(|at| at <= self.clock.now().wall) => self.expired += 1,
                Ok(line) => self.submit(store, number, line)?,
                Err(why) => self.fail(&format!("line {number}"), Exit::Usage, &why),
            }
            if self.silent().is_some() {
                break;
            }
            progress.show(self.stored + self.there, at);
        }
        Ok(())
    }

    /// Waits for the next line, processing replies meanwhile. `None` at the end of the input.
    fn next_line(
        &mut self,
        store: &mut Store,
        feed: &mut Feed,
        (number, name): (u64, &str),
    ) -> Result<Option<Vec<u8>>, Failure> {
        loop {
            match feed.next() {
                Ok(Next::Line(line)) => return Ok(Some(line)),
                Ok(Next::End) => return Ok(None),
                Ok(Next::NotYet) => {
                    if let Some((call, outcome)) = store.next_done_or_woken()? {
                        self.take(store, call, outcome);
                    }
                }
                Ok(Next::TooLong) => {
                    // Do not skip to the end of the line: it may never come.
                    let text = format!(
                        "line {number} of {name} is longer than {IMPORT_LINE_BYTES_MAX} bytes, which no key \
                         and value need; nothing from there on was imported"
                    );
                    return Err(Failure::new(Exit::Usage, text));
                }
                Err(error) => {
                    let text = format!("cannot read line {number} of {name}: {error}");
                    return Err(Failure::new(Exit::Error, text));
                }
            }
        }
    }

    fn drain(&mut self, store: &mut Store) -> CommandResult {
        while !self.waiting.is_empty() {
            self.wait_for_one(store)?;
        }
        Ok(())
    }

    fn submit(&mut self, store: &mut Store, line: u64, parsed: Line) -> CommandResult {
        let Line { key, value, expiry } = parsed;
        // Lines with the same key run one at a time, so that the last one wins or sees the earlier ones.
        while self.waiting.len() >= IN_FLIGHT
            || self.waiting_bytes >= IN_FLIGHT_BYTES
            || self.waiting.values().any(|waiting| waiting.key == key)
        {
            self.wait_for_one(store)?;
        }
        let size = key.len() + value.len();
        self.waiting_bytes += size;
        match self.conflict {
            Conflict::Lww => {
                self.put(store, Waiting { key, line, size, expiry, step: Step::Writing }, value, None);
            }
            Conflict::Siblings => {
                let call = store.submit(Call::Get { item: store.item(&key, store.options().r) });
                self.waiting.insert(call, Waiting { key, line, size, expiry, step: Step::Looking { value } });
            }
        }
        Ok(())
    }

    fn put(&mut self, store: &mut Store, writing: Waiting, value: Vec<u8>, context: Option<Context>) {
        let mut item = store.item(&writing.key, store.options().w);
        if let Some(at) = writing.expiry {
            // A TTL of 0 would mean no expiry.
            item.ttl_ms = Some(at.0.saturating_sub(self.clock.now().wall.0).max(1));
        }
        let call = store.submit(Call::Put { item, value: value.into(), context });
        self.waiting.insert(call, writing);
    }

    fn wait_for_one(&mut self, store: &mut Store) -> CommandResult {
        match store.next_done()? {
            Some((call, outcome)) => self.take(store, call, outcome),
            None => self.waiting.clear(),
        }
        Ok(())
    }

    /// Handles the outcome of a line's request.
    fn take(&mut self, store: &mut Store, call: CallId, outcome: Outcome) {
        let Some(Waiting { key, line, size, expiry, step }) = self.waiting.remove(&call) else { return };
        let outcome = match step {
            Step::Looking { value } => match outcome.and_then(entry) {
                Ok(entry) if entry.values.iter().any(|version| version.value == value) => {
                    self.there += 1;
                    Ok(())
                }
                Ok(entry) => {
                    // Replace a tombstone, but keep existing values: they have not been resolved.
                    let context = entry.values.is_empty().then_some(entry.context);
                    let writing = Waiting { key, line, size, expiry, step: Step::Writing };
                    return self.put(store, writing, value, context);
                }
                Err(error) => Err(error),
            },
            Step::Writing => outcome.and_then(written).map(|_| self.stored += 1),
        };
        self.waiting_bytes -= size;
        match outcome {
            Ok(()) => self.end_silence(),
            Err(error) => {
                self.fail(&format!("line {line}, {}", quoted(&key)), exit_of(&error), &error.to_string());
                self.note_answer(line, &error);
            }
        }
    }

    /// Tracks unanswered keys. A refusal counts as a reply; an error without a reason means there was none.
    fn note_answer(&mut self, line: u64, error: &Error) {
        let was_answered = match error.kind {
            ErrorKind::Failed | ErrorKind::Unknown | ErrorKind::Timeout => error.reason.is_some(),
            ErrorKind::Refused | ErrorKind::Conflict | ErrorKind::Usage => true,
        };
        if was_answered {
            return self.end_silence();
        }
        let Silence { keys, from_line } = self.silence.unwrap_or(Silence { keys: 0, from_line: line });
        self.silence = Some(Silence { keys: keys + 1, from_line: from_line.min(line) });
    }

    fn tell_count(&self, out: &mut dyn Write, output: Format, progress: &Progress) -> io::Result<()> {
        match output {
            Format::Json => {
                let line = object([
                    ("imported", self.stored.into()),
                    ("failed", self.failed.into()),
                    ("already_there", self.there.into()),
                    ("expired", self.expired.into()),
                    ("seconds", progress.seconds().into()),
                ]);
                print_json(out, line)
            }
            Format::Plain => {
                writeln!(out, "{}\t{}\t{}\t{}", self.stored, self.failed, self.there, self.expired)
            }
            Format::Table => {
                let also = |count: u64, what: &str| match count {
                    0 => String::new(),
                    count => format!(", {count} {what}"),
                };
                let there = also(self.there, "already there") + &also(self.expired, "expired");
                let rate = progress.rate(self.stored + self.there);
                writeln!(out, "imported {} values, {} failed{there} ({rate})", self.stored, self.failed)
            }
        }
    }

    fn fail(&mut self, what: &str, exit: Exit, why: &str) {
        self.failed += 1;
        if self.exit == Exit::Ok {
            self.exit = exit;
        }
        if self.failed as usize <= FAILURES_TOLD {
            say(format_args!("gtstore: {what} not imported: {why}"));
        }
    }
}

impl Silence {
    /// Says why the import stopped and at which line to resume.
    fn failure(self, name: &str) -> Failure {
        let (keys, line) = (self.keys, self.from_line);
        let text = format!(
            "no server answered for {keys} keys in a row: the import has stopped. Lines 1 to {} of {name} are \
             imported but for those that failed before; see `gtstore health`, and go on from line {line}, as \
             with: tail -n +{line} FILE | gtstore import -",
            line.saturating_sub(1)
        );
        Failure::new(Exit::Unavailable, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Reason;

    #[test]
    fn an_import_stops_for_a_silence_and_for_no_refusals() {
        let mut import = Import::new(Conflict::Lww);
        let nobody = Error::new(ErrorKind::Failed, "no server");
        let refusal = Error { reason: Some(Reason::NoQuorum), ..nobody.clone() };
        for _ in 1..SILENT_KEYS_MAX {
            import.note_answer(3, &nobody);
        }
        import.note_answer(3, &refusal);
        for line in (1..SILENT_KEYS_MAX).chain([7]) {
            assert!(import.silent().is_none(), "somebody was there");
            import.note_answer(line + 10, &nobody);
        }
        // Requests in flight at the stop: one is refused, one is stored, and one from an earlier line is lost.
        import.note_answer(900, &refusal);
        import.end_silence();
        import.note_answer(9, &nobody);
        let text = import.silent().unwrap().failure("all.tsv").text;
        assert!(text.contains("Lines 1 to 8 of all.tsv") && text.contains("tail -n +9 FILE"), "{text}");
    }
}
