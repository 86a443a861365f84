//! The parsed forms of `import` and `export`.

use encoding_rs::Encoding;
use std::path::Path;
use std::str::FromStr;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Import {
    /// Paths; `-` is standard input.
    pub(crate) files: Vec<String>,
    pub(crate) choices: Choices,

    pub(crate) is_quiet: bool,
}

/// The options with which the user describes an imported file. Whatever is not given is detected from the content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Choices {
    pub(crate) format: Option<FileFormat>,
    pub(crate) charset: Option<Charset>,
    /// From `--key`: the name of the key's field or column, or the number of its column, counted from 1.
    pub(crate) key: Option<String>,
    /// From `--value`: the name of the value's field or column, or the number of its column, counted from 1.
    pub(crate) value: Option<String>,
    /// Whether the value is the whole row or object, as JSON.
    pub(crate) takes_row: bool,
    pub(crate) has_header: Option<bool>,
    pub(crate) separator: Option<u8>,
    pub(crate) databases: Databases,
}

/// What the user says about the databases of Redis in a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Databases {
    /// No option was given. Without `-k` that is the same as `Each`. With `-k` there must be only one database.
    #[default]
    Unsaid,
    /// `--database N`.
    One(u64),
    /// `--database all`: each goes into its own keyspace.
    Each,
    /// `--merge-databases`.
    Merged,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Export {
    /// A path; `-` is standard output.
    pub(crate) file: String,
    pub(crate) format: Option<FileFormat>,
    pub(crate) prefix: String,
    /// Whether cells that a spreadsheet would run as formulas are written as they are.
    pub(crate) is_raw: bool,
    /// Whether an export without keys may replace a file.
    pub(crate) yes: bool,
    pub(crate) is_quiet: bool,
}

/// The values of `--format`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FileFormat {
    /// An object per line, whose fields are taken as they are.
    JsonLines,
    /// Any JSON on import, JSON Lines on export.
    Json,
    JsonArray,
    /// One object, whose names are the keys.
    JsonObject,
    /// Key, tab, value, with backslash escapes.
    Tabs,
    /// Tab-separated, without escapes or quotes.
    RawTabs,
    /// Cells in optional quotes, with any separator.
    Csv,
    /// Redis commands or a snapshot on import, and a snapshot on export.
    Redis,
    /// Like `Redis`, except that an export writes the snapshot of Valkey 9.
    Valkey,
    Settings(Syntax),
}

/// The languages of settings files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Syntax {
    Env,
    Ini,
    Properties,
    Toml,
    Yaml,
}

/// The values of `--encoding`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Charset {
    /// No conversion and no check.
    Bytes,
    /// Converted to UTF-8.
    Text(&'static Encoding),
}

impl Choices {
    /// Whether `--key`, `--value` or `--row` was given.
    pub(crate) fn names_fields(&self) -> bool {
        self.key.is_some() || self.value.is_some() || self.takes_row
    }

    /// Whether an option was given that only a table has.
    pub(crate) fn implies_table(&self) -> bool {
        self.has_header.is_some() || self.separator.is_some()
    }
}

impl FileFormat {
    /// The format that a file's extension suggests.
    pub(crate) fn of_name(name: &str) -> Option<Self> {
        let name = Path::new(name).file_name()?.to_str()?.to_ascii_lowercase();
        match name.rsplit_once('.')?.1 {
            _ if name.starts_with(".env.") => Some(FileFormat::Settings(Syntax::Env)),
            "cfg" | "conf" => Some(FileFormat::Settings(Syntax::Ini)),
            extension => extension.parse().ok(),
        }
    }
}

impl FromStr for Databases {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        if text == "all" { Ok(Databases::Each) } else { text.parse().map(Databases::One).map_err(drop) }
    }
}

impl FromStr for FileFormat {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        Ok(match text {
            "jsonl" | "ndjson" => FileFormat::JsonLines,
            "json" => FileFormat::Json,
            "json-array" => FileFormat::JsonArray,
            "json-object" => FileFormat::JsonObject,
            "tsv" | "tab" | "txt" => FileFormat::Tabs,
            "tsv-raw" => FileFormat::RawTabs,
            "csv" => FileFormat::Csv,
            "redis" | "rdb" => FileFormat::Redis,
            "valkey" => FileFormat::Valkey,
            "env" => FileFormat::Settings(Syntax::Env),
            "ini" => FileFormat::Settings(Syntax::Ini),
            "properties" => FileFormat::Settings(Syntax::Properties),
            "toml" => FileFormat::Settings(Syntax::Toml),
            "yaml" | "yml" => FileFormat::Settings(Syntax::Yaml),
            _ => return Err(()),
        })
    }
}

impl FromStr for Charset {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        let label = match text.to_ascii_lowercase().as_str() {
            "bytes" => return Ok(Charset::Bytes),
            // Common names that the WHATWG Encoding Standard lacks.
            "latin-1" => "latin1",
            "utf16" => "utf-16",
            "macroman" | "mac-roman" => "macintosh",
            "cp932" => "shift_jis",
            "cp936" => "gbk",
            "cp949" => "euc-kr",
            _ => text,
        };
        Encoding::for_label_no_replacement(label.as_bytes()).map(Charset::Text).ok_or(())
    }
}
