//! Turns a file or pipe into records. It blocks, and knows nothing of the cluster.
//!
//! Input that can be read twice is checked to its end first, so that a refused file yields no record. That applies to
//! regular files, and to pipes that end within their first megabyte. A longer Redis snapshot in a pipe is copied to a
//! temporary file for that, unless the user has said which of its databases go where.

pub(super) mod aof;
mod detect;
mod encoding;
mod foreign;
mod source;
#[cfg(test)]
mod tests;

pub(super) use source::Origin;

use super::compression::{Codec, Compression};
use super::databases::remember;
use super::formats::Plan;
use super::formats::input::{Chunks, Input, Sample};
use super::record::{Found, Notes, Sink, refusal};
use crate::options::{Charset, Choices, Databases, FileFormat};
use crate::output::joined;
use aof::Standing;
use source::Source;
use std::collections::BTreeSet;
use std::io;

/// Receives what is found in a file, in the order of these methods. An error ends the reading.
pub(super) trait Listener {
    /// Called with a one-line description of the detected format.
    fn recognised(&mut self, description: String) -> io::Result<()>;
    /// Called for each record while the file is checked.
    fn checking(&mut self) -> io::Result<()>;
    /// Called when the file has passed the check, with the Redis databases in which it has keys.
    fn checked(&mut self, databases: BTreeSet<u64>) -> io::Result<()>;
    fn found(&mut self, found: Found) -> io::Result<()>;
}

/// The detected format, encoding and line ending with which a file is parsed.
struct Reading {
    plan: Plan,
    charset: Charset,
    line_end: u8,
}

/// Reads a file to its end. Returns notes about what was decided or left out.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] if the content is refused.
pub(super) fn read(
    mut origin: Origin,
    name: &str,
    choices: &Choices,
    listener: &mut dyn Listener,
) -> io::Result<Notes> {
    let standing = aof::check_path(name)?;
    let mut source = origin.open()?;
    let reading = Reading::detect(&mut source, name, standing, choices)?;
    listener.recognised(reading.describe(source.compression))?;
    let doubt = encoding::doubt(&source.head, reading.charset, choices);
    let likeness = aof::likeness(&source.head).filter(|_| standing == Standing::Unrelated);
    let needs_check =
        matches!(reading.plan, Plan::RedisSnapshot(_)) && choices.databases == Databases::Unsaid;
    if source.is_whole() {
        reading.check(Box::new(std::iter::once(Ok(source.head.clone()))), listener)?;
    } else if origin.is_file() {
        reading.check(source.into_chunks(), listener)?;
        source = origin.open()?;
    } else if needs_check {
        let (chunks, mut copy) = source.into_copied_chunks()?;
        reading.check(chunks, listener)?;
        source = copy.open()?;
    }
    let mut notes = reading.run(source.into_chunks(), &mut |found| listener.found(found))?;
    notes.all.splice(..0, doubt.into_iter().chain(likeness));
    Ok(notes)
}

/// The Redis databases in which a file has keys. Only a format that can name a database is read to its end.
pub(super) fn databases_in(mut origin: Origin, name: &str, choices: &Choices) -> io::Result<BTreeSet<u64>> {
    let mut source = origin.open()?;
    let reading = Reading::detect(&mut source, name, aof::check_path(name)?, choices)?;
    if matches!(reading.plan, Plan::RedisSnapshot(_) | Plan::RedisCommands | Plan::Json(_)) {
        reading.scan(source.into_chunks(), &mut || Ok(()))
    } else {
        Ok(BTreeSet::new())
    }
}

impl Reading {
    /// Reads the head of the input until its format is known.
    fn detect(source: &mut Source, name: &str, standing: Standing, choices: &Choices) -> io::Result<Self> {
        let hint = FileFormat::of_name(Compression::of_name(name).0);
        loop {
            source.read_head()?;
            match Self::choose(source, hint, standing, choices) {
                // A slow writer may not yet have sent enough bytes to detect the format.
                Err(_) if source.may_grow() => {}
                chosen => return chosen,
            }
        }
    }

    fn choose(
        source: &Source,
        hint: Option<FileFormat>,
        standing: Standing,
        choices: &Choices,
    ) -> io::Result<Self> {
        let head = source.head.as_slice();
        if let Some(plan) = detect::binary(head, choices)? {
            if standing != Standing::Whole {
                aof::check_head(head, source.may_grow())?;
            }
            return Ok(Self { plan, charset: Charset::Bytes, line_end: b'\n' });
        }
        if matches!(source.compression, Some(Codec::ValkeyLz4 | Codec::ValkeyZstd)) {
            return Err(refusal("it is a compressed snapshot of Valkey that is cut short or damaged"));
        }
        let charset = encoding::choose(head, source.is_whole(), choices)?;
        let text = encoding::sample(head, charset);
        let sample = Sample::new(&text, source.is_whole(), source.may_grow());
        Ok(Self { plan: detect::text(&sample, hint, choices)?, charset, line_end: sample.line_end })
    }

    /// Reads the file to its end to check it, without passing on any record.
    fn check(&self, chunks: Chunks, listener: &mut dyn Listener) -> io::Result<()> {
        let databases = self.scan(chunks, &mut || listener.checking())?;
        listener.checked(databases)
    }

    /// Returns the Redis databases in which the file has keys. `checking` is called for each record.
    fn scan(
        &self,
        chunks: Chunks,
        checking: &mut dyn FnMut() -> io::Result<()>,
    ) -> io::Result<BTreeSet<u64>> {
        let mut databases = BTreeSet::new();
        self.run(chunks, &mut |found| {
            remember(&mut databases, found.database);
            checking()
        })?;
        Ok(databases)
    }

    fn run(&self, chunks: Chunks, take: &mut dyn FnMut(Found) -> io::Result<()>) -> io::Result<Notes> {
        let mut sink = Sink::new(take);
        self.plan.read(&mut Input::new(encoding::decoded(chunks, self.charset), self.line_end), &mut sink)?;
        sink.end_collection()?;
        Ok(sink.into_notes())
    }

    fn describe(&self, compression: Option<Codec>) -> String {
        let charset = match self.charset {
            Charset::Text(encoding) if encoding != encoding_rs::UTF_8 => {
                Some(format!("in {}", encoding.name()))
            }
            Charset::Text(_) | Charset::Bytes => None,
        };
        let compression = compression.map(|compression| format!("compressed with {}", compression.name()));
        joined([Some(self.plan.describe()), charset, compression].into_iter().flatten(), ", ")
    }
}
