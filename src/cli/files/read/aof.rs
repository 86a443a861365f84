//! Keeps a part of an append-only directory from being imported as if it were all of the data.
//!
//! Redis 7 and Valkey keep their append-only file in parts, which a manifest lists:
//!
//! ```text
//! appendonly.aof.manifest
//! appendonly.aof.2.base.rdb    the keys at the last rewrite, as a snapshot, or as commands in a `.base.aof`
//! appendonly.aof.2.incr.aof    the commands since then; there may be several such files
//! ```
//! Each part looks like a file that `import` reads, but only Redis can replay the commands. So a part is imported only
//! if the manifest beside it shows that no other part has any data.

use crate::files::compression::Compression;
use crate::files::formats::redis::after_timestamp;
use crate::files::record::refusal;
use crate::limits::{IMPORT_COLUMNS_MAX, IMPORT_MANIFEST_BYTES_MAX};
use gtstore_ports::redis::resp::inline;
use gtstore_values::rdb::snapshot::{Item, Snapshot, server_of};
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::Path;

const MANIFEST: &str = ".manifest";
const PART: &str = "only a part of an append-only directory";
const ENDINGS: [&str; 3] = [".base.rdb", ".base.aof", ".incr.aof"];

/// What the path of a file says about it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::files) enum Standing {
    /// It does not belong to an append-only directory, as far as its name and its neighbours show.
    Unrelated,
    /// It is the only part of its directory that has data.
    Whole,
}

/// A manifest, with the names of the parts that a server would load.
struct Manifest<'a> {
    directory: &'a Path,
    /// The server's `appendfilename`.
    stem: String,
    parts: Vec<String>,
}

/// Looks at a file's name and at the manifest beside it. The content cannot decide, since commands have no mark, and
/// Valkey may keep its master's snapshot as a base file.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] for an append-only directory, its manifest, and a part that is not all of it.
pub(in crate::files) fn check_path(file: &str) -> io::Result<Standing> {
    let Some(path) = fs::canonicalize(file).ok().filter(|_| file != "-") else {
        return Ok(Standing::Unrelated);
    };
    if path.is_dir() {
        let names = fs::read_dir(&path)
            .into_iter()
            .flatten()
            .filter_map(|it| it.ok()?.file_name().into_string().ok());
        let manifest = names.filter_map(|name| Manifest::read(&path, name.strip_suffix(MANIFEST)?)).next();
        return manifest.map_or(Ok(Standing::Unrelated), |it| Err(it.refuse("an append-only directory")));
    }
    let (Some(directory), Some(name)) = (path.parent(), path.file_name().and_then(|name| name.to_str()))
    else {
        return Ok(Standing::Unrelated);
    };
    // Beside its original, a compressed part is only a copy, which may lack the later writes.
    let (is_copy, name) = match Compression::of_name(name).0 {
        plain if plain != name => (directory.join(plain).exists(), plain),
        _ => (false, name),
    };
    if let Some(manifest) = name.strip_suffix(MANIFEST).and_then(|stem| Manifest::read(directory, stem)) {
        return Err(manifest.refuse("the manifest of an append-only directory"));
    }
    // After an upgrade from Redis 6, the base file is the old append-only file, and its name is the bare stem.
    match (Manifest::read(directory, stem_of(name).unwrap_or(name)), stem_of(name)) {
        (Some(manifest), _) if manifest.is_all_in(name) && !is_copy => Ok(Standing::Whole),
        (Some(manifest), _) => Err(manifest.refuse(PART)),
        (None, Some(stem)) => Err(refuse_apart(PART, Some(stem))),
        (None, None) => Ok(Standing::Unrelated),
    }
}

/// Refuses a snapshot that calls itself a base file, and commands with timestamps, which only the parts of a directory
/// have. It fails too if `head` is too short to tell and `may_grow`, so that the caller reads on.
pub(super) fn check_head(mut head: &[u8], may_grow: bool) -> io::Result<()> {
    if after_timestamp(head).is_some() {
        return Err(refuse_apart(PART, None));
    }
    if server_of(head).is_none() {
        return Ok(());
    }
    let is_base = Snapshot::open(&mut head).and_then(|mut snapshot| {
        while let Some(Item::Fact { name, value }) = snapshot.next_item()? {
            if name == "aof-base" {
                return Ok(value == "1");
            }
        }
        Ok(false)
    });
    match is_base {
        Ok(true) => {
            Err(refuse_apart("the base file of an append-only directory, without the later writes", None))
        }
        Err(error) if may_grow => Err(error),
        Ok(false) | Err(_) => Ok(()),
    }
}

/// Refuses a text that begins like a manifest, whose lines would pass for a table or for settings.
pub(super) fn check_text<'a>(mut lines: impl Iterator<Item = &'a [u8]>) -> io::Result<()> {
    match lines.find(|line| !line.starts_with(b"#")).and_then(entry_of) {
        Some(_) => Err(refuse_apart("the manifest of an append-only directory", None)),
        None => Ok(()),
    }
}

/// A note for commands that begin as a server writes them. Other programs do that too, so they are not refused.
pub(super) fn likeness(head: &[u8]) -> Option<String> {
    let note = "it begins like an append-only file. If it is one file of a directory such as appendonlydir, the keys \
                of the others are missing: give that directory to import, which says what to do";
    head.starts_with(b"*2\r\n$6\r\nSELECT\r\n").then(|| note.to_owned())
}

impl<'a> Manifest<'a> {
    /// Returns `None` unless the directory has a valid manifest for this stem.
    fn read(directory: &'a Path, stem: &str) -> Option<Self> {
        let (file, mut text) = (open_regular(&directory.join(format!("{stem}{MANIFEST}")))?, Vec::new());
        let bytes = file.take(IMPORT_MANIFEST_BYTES_MAX).read_to_end(&mut text).ok()?;
        let lines =
            text.split(|&byte| byte == b'\n').filter(|line| !line.is_empty() && !line.starts_with(b"#"));
        let entries: Vec<(String, bool)> = lines.map(entry_of).collect::<Option<_>>()?;
        let parts =
            Vec::from_iter(entries.into_iter().filter_map(|(name, is_loaded)| is_loaded.then_some(name)));
        let is_valid = !parts.is_empty() && (bytes as u64) < IMPORT_MANIFEST_BYTES_MAX;
        is_valid.then(|| Self { directory, stem: stem.to_owned(), parts })
    }

    /// Whether this is a part, and all others are there and have no data.
    fn is_all_in(&self, name: &str) -> bool {
        self.parts.iter().any(|part| part == name)
            && self.parts.iter().all(|part| part == name || is_empty(&self.directory.join(part)))
    }

    /// The refusal of something that `what` describes, with the way to import this directory.
    fn refuse(&self, what: &str) -> io::Error {
        let word = |path: Option<&Path>| shell_word(&path.unwrap_or(Path::new(".")).to_string_lossy());
        let is_base = |part: &&String| part.ends_with(".rdb") && self.directory.join(part).is_file();
        let way_out = match self.parts.iter().filter(is_base).find(|part| self.is_all_in(part)) {
            Some(base) => format!(
                "All its data is in the base file, so import that alone:\n  gtstore import {}",
                word(Some(&self.directory.join(base)))
            ),
            None => {
                let name = self.directory.file_name().map(Path::new);
                way_through_server(&word(self.directory.parent()), &word(name), &shell_word(&self.stem))
            }
        };
        refusal(format!("it is {what}. {way_out}"))
    }
}

/// The refusal of a file whose directory is not at hand.
fn refuse_apart(what: &str, stem: Option<&str>) -> io::Error {
    let stem = shell_word(stem.unwrap_or("appendonly.aof"));
    refusal(format!("it is {what}. {}", way_through_server("PARENT_DIRECTORY", "appendonlydir", &stem)))
}

fn way_through_server(parent: &str, name: &str, stem: &str) -> String {
    format!(
        "If its server still runs, use 'gtstore import redis://HOST'. Otherwise let redis-server or valkey-server load \
         the whole directory, and import from there. The directory must have its manifest. Without that, the server \
         starts empty and may overwrite the files, so keep a copy of them:\n  \
         redis-server --bind 127.0.0.1 --port 6390 --save '' --appendonly yes --dir {parent} --appenddirname {name} \
         --appendfilename {stem}\n  \
         gtstore import redis://127.0.0.1:6390"
    )
}

/// The file that a line of a manifest names, and whether a server would load it. Type `h` is an outdated file.
fn entry_of(line: &[u8]) -> Option<(String, bool)> {
    let words: Vec<Vec<u8>> = inline::split(line, IMPORT_COLUMNS_MAX)?;
    let field = |name: &str| {
        words.as_chunks().0.iter().find(|[key, _]| key == name.as_bytes()).map(|[_, value]| &value[..])
    };
    let (name, _, kind) = (field("file")?, field("seq")?, field("type")?);
    matches!(kind, b"b" | b"i" | b"h").then(|| (String::from_utf8_lossy(name).into_owned(), kind != b"h"))
}

/// The `appendonly.aof` of `appendonly.aof.2.base.rdb`.
fn stem_of(name: &str) -> Option<&str> {
    let (stem, number) = ENDINGS.iter().find_map(|ending| name.strip_suffix(ending))?.rsplit_once('.')?;
    number.parse::<u64>().is_ok().then_some(stem)
}

/// Whether a part is there, and has no bytes or is a snapshot without data, as a server's first base file is.
fn is_empty(path: &Path) -> bool {
    let Some(file) = open_regular(path) else { return false };
    if file.metadata().is_ok_and(|metadata| metadata.len() == 0) {
        return true;
    }
    let mut input = BufReader::new(file);
    let has_only_facts = Snapshot::open(&mut input).and_then(|mut snapshot| {
        loop {
            match snapshot.next_item()? {
                Some(Item::Fact { .. }) => {}
                item => return Ok(item.is_none()),
            }
        }
    });
    has_only_facts.unwrap_or(false) && input.read(&mut [0]).is_ok_and(|bytes| bytes == 0)
}

/// Opens a file unless it is a named pipe or a device, at which that could wait for ever.
fn open_regular(path: &Path) -> Option<File> {
    path.is_file().then(|| File::open(path).ok())?
}

fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
