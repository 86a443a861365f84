//! Writes the records of an export in the format that the file's name or `--format` asks for.

use super::compression::{Compression, Packer};
use super::formats::rdb::Dump;
use super::formats::{csv, json, tsv};
use super::record::{Content, Record};
use crate::exit::Failure;
use crate::options::{Export, FileFormat};
use gtstore_protocol::text::write_json_line;
use gtstore_protocol::types::WallMs;
use gtstore_values::rdb::Server;
use std::io::{self, Write};
use std::path::Path;

/// Bytes that are collected for one write.
const BUFFER_BYTES: usize = 64 << 10;
/// Extensions of compressed files and archives that are not written.
const OTHER_PACKINGS: [&str; 8] = ["xz", "bz2", "lz4", "br", "zip", "7z", "tar", "tgz"];
/// Extensions of formats that are neither written nor read as text.
const OTHER_FORMATS: [&str; 8] = ["xlsx", "xls", "ods", "xml", "html", "parquet", "sql", "sqlite"];

/// The formats that are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Form {
    JsonLines,
    JsonArray,
    Tabs,
    Csv,
    /// A `dump.rdb` for this server.
    Snapshot(Server),
}

/// An export's content, being written.
pub(super) struct Writer<W: Write> {
    out: Packer<W>,
    form: Form,
    /// The state of a snapshot; `None` in other forms.
    dump: Option<Dump>,
    buffer: Vec<u8>,
    is_first: bool,
    /// Whether cells that a spreadsheet would run are left as they are.
    is_raw: bool,
    /// How many records had a cell that was escaped, so that a spreadsheet does not run it as a formula.
    formulas: u64,
}

/// Chooses the format and compression of an export. Refuses a file name whose extension stands for a format that cannot
/// be written.
pub(super) fn choose(asked: &Export) -> Result<(Form, Option<Compression>), Failure> {
    let (stem, compression) = Compression::of_name(&asked.file);
    let extension = Path::new(stem).extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let refuse = |text: String| Err(Failure::usage_of("export", &text));
    if OTHER_PACKINGS.contains(&extension.as_str()) {
        return refuse(format!(
            "export writes no .{extension} file: use .gz or .zst, or pipe 'export -' to a program"
        ));
    }
    let form = match asked.format.or_else(|| FileFormat::of_name(stem)) {
        None if !OTHER_FORMATS.contains(&extension.as_str()) => Form::JsonLines,
        Some(FileFormat::JsonLines | FileFormat::Json) => Form::JsonLines,
        Some(FileFormat::JsonArray) => Form::JsonArray,
        Some(FileFormat::Tabs) => Form::Tabs,
        Some(FileFormat::Csv) => Form::Csv,
        Some(FileFormat::Redis) => Form::Snapshot(Server::Redis),
        Some(FileFormat::Valkey) => Form::Snapshot(Server::Valkey),
        None | Some(FileFormat::JsonObject | FileFormat::RawTabs | FileFormat::Settings(_)) => {
            let what = asked.format.map_or(format!("a .{extension} file"), |_| "that format".to_owned());
            return refuse(format!(
                "export cannot write {what}: use --format jsonl, json-array, tsv, csv, rdb or valkey"
            ));
        }
    };
    if asked.is_raw && !matches!(form, Form::Csv | Form::Tabs) {
        return refuse(
            "--raw goes with csv and tsv; other formats are always written as they are".to_owned(),
        );
    }
    Ok((form, compression))
}

impl<W: Write> Writer<W> {
    pub(super) fn new(
        out: W,
        (form, compression): (Form, Option<Compression>),
        is_raw: bool,
    ) -> io::Result<Self> {
        let (mut buffer, mut dump) = (Vec::new(), None);
        match form {
            Form::Snapshot(server) => dump = Some(Dump::begin(server, &mut buffer)),
            Form::JsonArray => buffer.push(b'['),
            Form::Csv => csv::write_header(&mut buffer)?,
            Form::JsonLines | Form::Tabs => {}
        }
        Ok(Self {
            out: Packer::new(out, compression),
            form,
            dump,
            buffer,
            is_first: true,
            is_raw,
            formulas: 0,
        })
    }

    pub(super) fn holds_collections(&self) -> bool {
        !matches!(self.form, Form::Tabs | Form::Csv)
    }

    /// Whether a key may have several values.
    pub(super) fn holds_siblings(&self) -> bool {
        self.dump.is_none()
    }

    /// How many hashes of a snapshot have expiring fields.
    pub(super) fn expiring_hashes(&self) -> u64 {
        self.dump.as_ref().map_or(0, |dump| dump.expiring_hashes)
    }

    /// Says to which Redis database the next keys of a snapshot belong.
    pub(super) fn select(&mut self, database: u64) {
        self.dump.iter_mut().for_each(|dump| dump.select(database, &mut self.buffer));
    }

    pub(super) fn write(&mut self, key: &[u8], value: &[u8], expiry: Option<WallMs>) -> io::Result<()> {
        let (buffer, is_raw) = (&mut self.buffer, self.is_raw);
        match self.form {
            Form::JsonLines | Form::JsonArray => self.json(|out| write_json_line(out, key, value, expiry))?,
            Form::Snapshot(_) => {
                self.dump.iter_mut().for_each(|dump| dump.string(key, value, expiry, buffer));
            }
            Form::Tabs => self.formulas += u64::from(tsv::write_line(buffer, key, value, is_raw)?),
            Form::Csv => self.formulas += u64::from(csv::write_row(buffer, (key, value, expiry), is_raw)?),
        }
        self.flush_if_full()
    }

    /// Writes a record. A part of a Redis collection needs a format that [holds collections](Self::holds_collections).
    pub(super) fn write_record(&mut self, Record { key, value, lifetime }: &Record) -> io::Result<()> {
        let expiry = lifetime.map(|lifetime| WallMs(lifetime.left_ms(WallMs(0))));
        match value {
            Content::String(value) => self.write(key, value, expiry),
            Content::Slice(slice) => {
                match &mut self.dump {
                    Some(dump) => dump.slice(key, slice, expiry, &mut self.buffer),
                    None => self.json(|out| json::collection::write_line(out, key, slice, expiry))?,
                }
                self.flush_if_full()
            }
        }
    }

    fn json(&mut self, write_line: impl FnOnce(&mut Vec<u8>) -> io::Result<()>) -> io::Result<()> {
        if self.form != Form::JsonArray {
            return write_line(&mut self.buffer);
        }
        self.buffer.extend_from_slice(if std::mem::take(&mut self.is_first) { b"\n" } else { b",\n" });
        write_line(&mut self.buffer)?;
        // Remove the line feed, so that the next record's comma stays on this line.
        self.buffer.pop();
        Ok(())
    }

    fn flush_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() >= BUFFER_BYTES {
            self.out.write(&self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }

    /// Writes the buffered records and the format's closing text. Returns how many records had a formula that was
    /// escaped.
    pub(super) fn finish(mut self) -> io::Result<u64> {
        if self.form == Form::JsonArray {
            self.buffer.extend_from_slice(b"\n]\n");
        }
        if let Some(dump) = self.dump.take() {
            dump.finish(&mut self.buffer);
        }
        self.out.write(&self.buffer)?;
        self.out.finish().map(|()| self.formulas)
    }
}
