//! The file around the values: a header, the keys of each database with their expiries, and a checksum.

use super::encoder::{STREAM_VERSION, write_length, write_string};
use super::reader::Reader;
use super::{CHECKSUM, EVICTION_MARK, Encoded, Server, Take, Type, damaged, unsupported};
use bytes::Bytes;
use crc::{Digest, Table};
use gtstore_protocol::text::quoted;
use std::io::{self, Read};

const END: u8 = 0xff;
const SELECT: u8 = 0xfe;
const EXPIRY_MS: u8 = 0xfc;
/// In Redis, what modules have attached to the next key. In Valkey this opcode is a migration of slots.
pub(super) const KEY_METADATA: u8 = 0xf3;

/// A snapshot that is being read.
pub struct Snapshot<'a> {
    reader: Reader<'a>,
    database: u64,
    /// The type number of the latest key, until its value has been read.
    unread: Option<u8>,
}

/// One item that is read from an RDB file.
#[derive(Debug)]
pub enum Item {
    /// A key, whose value [`Snapshot::read_value`] reads.
    Key(Key),
    /// A fact about the server, such as its version.
    Fact { name: Bytes, value: Bytes },
    /// A library of functions, with its name in quotes.
    Library(String),
    /// Something else that no key can hold, and that was skipped. The text is a noun.
    LeftOut(String),
    /// The server was taking over slots, and had only some of their keys.
    SlotImport,
}

/// A key of a snapshot, without its value.
#[derive(Debug)]
pub struct Key {
    pub database: u64,
    pub name: Bytes,
    /// When the key expires, in milliseconds since 1970.
    pub expiry_ms: Option<u64>,
    pub value_type: Type,
}

/// Writes a snapshot in pieces, each to the end of a buffer of the caller.
pub struct SnapshotWriter {
    server: Server,
    checksum: Digest<'static, u64, Table<16>>,
}

/// The server that wrote a snapshot, if `head` begins like one: with the server's name, a version, and an opcode byte
/// that a text file would not have there.
#[must_use]
pub fn server_of(head: &[u8]) -> Option<Server> {
    let server = [(b"REDIS00", Server::Redis), (b"VALKEY0", Server::Valkey)]
        .into_iter()
        .find_map(|(start, server)| head.starts_with(start).then_some(server));
    server.filter(|_| head.get(9).is_some_and(|&opcode| opcode >= 0xf5))
}

impl<'a> Snapshot<'a> {
    /// Reads the header. `input` should be buffered.
    ///
    /// # Errors
    /// Here and in the other methods: [`io::ErrorKind::InvalidData`] if the snapshot is damaged,
    /// [`io::ErrorKind::Unsupported`] if it has an unknown version or type, or the error of `input`.
    pub fn open(input: &'a mut dyn Read) -> io::Result<Self> {
        let mut reader = Reader::new(input, Server::Redis, 0, usize::MAX);
        let header = reader.array::<9>()?;
        reader.server = server_of(&[&header[..], &[END]].concat()).ok_or_else(damaged)?;
        let name = reader.server.name();
        let version = String::from_utf8_lossy(&header[name.len()..]);
        let known = version.parse().ok().filter(|version| reader.server.versions().contains(version));
        reader.version = known.ok_or_else(|| {
            unsupported(format!("version {version:?} of {name} snapshots is not supported"))
        })?;
        Ok(Self { reader, database: 0, unread: None })
    }

    /// The next item; `None` at the end, once the checksum has confirmed all before. An unread value is skipped.
    ///
    /// # Errors
    /// As for [`open`](Self::open).
    pub fn next_item(&mut self) -> io::Result<Option<Item>> {
        self.read_value(&mut |_| Ok(()))?;
        let (file, mut expiry_ms) = (&mut self.reader, None);
        loop {
            // An expiry belongs to the next key, and must not be forgotten on the way there.
            if expiry_ms.is_none()
                && let Some(what) = file.left_out.pop_first()
            {
                return Ok(Some(Item::LeftOut(what)));
            }
            match file.array::<1>()?[0] {
                END if expiry_ms.is_some() => return Err(damaged()),
                END => {
                    // Redis writes 0 if checksums are turned off.
                    let valid = [0, file.checksum.clone().finalize()];
                    let is_valid = valid.contains(&u64::from_le_bytes(file.array()?));
                    return if is_valid { Ok(None) } else { Err(damaged()) };
                }
                SELECT => self.database = file.length()?,
                0xfd => expiry_ms = Some(u64::from(u32::from_le_bytes(file.array()?)) * 1000),
                EXPIRY_MS => expiry_ms = Some(u64::from_le_bytes(file.array()?)),
                0xfa => {
                    let (name, value) =
                        (file.string()?.unwrap_or_default(), file.string()?.unwrap_or_default());
                    return Ok(Some(Item::Fact { name, value }));
                }
                0xf5 => return Ok(Some(Item::Library(library_name(&file.string()?.unwrap_or_default())))),
                // Sizes of tables and slots, and statistics for eviction.
                0xfb => (0..2).try_for_each(|_| file.length().map(drop))?,
                0xf4 => (0..3).try_for_each(|_| file.length().map(drop))?,
                0xf9 => file.skip(1)?,
                0xf8 => file.length().map(drop)?,
                0xf7 => file.skip_module_state()?,
                0xf2 if file.server == Server::Redis => file.shared_template()?,
                0xf2 => return Err(unsupported("it has commands between its keys".into())),
                0xf1 if file.server == Server::Redis => _ = file.left_out.insert(EVICTION_MARK.into()),
                KEY_METADATA if file.server == Server::Redis => file.skip_key_metadata()?,
                KEY_METADATA => return file.skip_slot_import().map(|()| Some(Item::SlotImport)),
                number => {
                    let value_type = file.type_of(number)?;
                    let name =
                        file.string()?.ok_or_else(|| unsupported("it has a key of many megabytes".into()))?;
                    self.unread = Some(number);
                    return Ok(Some(Item::Key(Key { database: self.database, name, expiry_ms, value_type })));
                }
            }
        }
    }

    /// Reads the value of the latest key.
    ///
    /// # Errors
    /// As for [`open`](Self::open), or the error of `take`.
    pub fn read_value(&mut self, take: Take<'_>) -> io::Result<()> {
        self.unread.take().map_or(Ok(()), |number| self.reader.value(number, take))
    }
}

/// The name in a library's first line, such as `#!lua name=shop`.
fn library_name(code: &[u8]) -> String {
    let line = code.split(|&byte| byte == b'\n').next().unwrap_or_default();
    quoted(line.split(u8::is_ascii_whitespace).find_map(|word| word.strip_prefix(b"name=")).unwrap_or(line))
}

impl SnapshotWriter {
    /// Writes the file's header. For Redis, the header always has the RDB version of Redis 7.0, because it is not known
    /// yet which encodings the keys will need. Newer releases of Redis load their newer encodings whatever version the
    /// header has.
    pub fn begin(server: Server, out: &mut Vec<u8>) -> Self {
        let header = match server {
            Server::Redis => format!("REDIS{STREAM_VERSION:04}"),
            Server::Valkey => format!("VALKEY{:03}", server.versions().start()),
        };
        let mut writer = Self { server, checksum: CHECKSUM.digest() };
        writer.append(out, |out| out.extend(header.bytes()));
        writer
    }

    /// The server for which the values are to be encoded.
    #[must_use]
    pub fn server(&self) -> Server {
        self.server
    }

    /// Says to which database the next keys belong.
    pub fn select(&mut self, database: u64, out: &mut Vec<u8>) {
        self.append(out, |out| {
            out.push(SELECT);
            write_length(out, database);
        });
    }

    /// Writes a key. Redis refuses a snapshot in which a database has one twice.
    pub fn key(&mut self, name: &[u8], expiry_ms: Option<u64>, value: &Encoded, out: &mut Vec<u8>) {
        self.append(out, |out| {
            if let Some(ms) = expiry_ms {
                out.push(EXPIRY_MS);
                out.extend(i64::try_from(ms).unwrap_or(i64::MAX).to_le_bytes());
            }
            out.push(value.number);
            write_string(out, name);
            out.extend(&value.bytes);
        });
    }

    pub fn finish(mut self, out: &mut Vec<u8>) {
        self.append(out, |out| out.push(END));
        out.extend(self.checksum.finalize().to_le_bytes());
    }

    fn append(&mut self, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        let start = out.len();
        write(out);
        self.checksum.update(&out[start..]);
    }
}
