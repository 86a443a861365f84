//! Files as people and programs write them, read from their first byte to their records.

mod aof;
mod collections;
mod dumps;
mod properties;
mod tables;

use super::*;
use crate::files::collection::{Element, Kind};
use crate::files::lifetime::Lifetime;
use crate::files::record::{Content, Record};
use std::io::{ErrorKind, Write};

/// Everything that a reader has reported to its listener.
#[derive(Default, Debug)]
struct Told {
    description: String,
    records: Vec<Record>,
    /// The database number of each record.
    databases: Vec<Option<u64>>,
    /// The failures, each with its place in the file.
    failures: Vec<String>,
    notes: Vec<String>,
    has_left_out: bool,
    refusal: Option<String>,
}

impl Listener for Told {
    fn recognised(&mut self, description: String) -> io::Result<()> {
        self.description = description;
        Ok(())
    }

    fn checking(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn checked(&mut self, _: BTreeSet<u64>) -> io::Result<()> {
        Ok(())
    }

    fn found(&mut self, Found { place, database, parsed }: Found) -> io::Result<()> {
        self.databases.push(database);
        match parsed {
            Ok(record) => self.records.push(record),
            Err(why) => self.failures.push(format!("{place}: {why}")),
        }
        Ok(())
    }
}

impl Told {
    fn of(origin: Origin, name: &str, choices: &Choices) -> Self {
        let mut told = Self::default();
        match read(origin, name, choices, &mut told) {
            Ok(notes) => (told.notes, told.has_left_out) = (notes.all, notes.has_left_out),
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::InvalidData, "{error}");
                told.refusal = Some(error.to_string());
            }
        }
        told
    }

    /// The records as `key=value`, joined by `|`.
    fn pairs(&self) -> String {
        let text = String::from_utf8_lossy;
        let pairs: Vec<_> = self
            .records
            .iter()
            .map(|record| format!("{}={}", text(&record.key), shown(&record.value)))
            .collect();
        pairs.join("|")
    }

    #[track_caller]
    fn is(&self, pairs: &str) -> &Self {
        assert_eq!(
            (self.pairs().as_str(), self.failures.len(), &self.refusal),
            (pairs, 0, &None),
            "{self:?}"
        );
        self
    }

    /// Asserts that `words` occur in the description, a note or a failure.
    #[track_caller]
    fn says(&self, words: &str) -> &Self {
        let mut said = self.notes.iter().chain(&self.failures).chain([&self.description]);
        assert!(said.any(|text| text.contains(words)), "no {words:?} in {self:?}");
        self
    }

    #[track_caller]
    fn is_refused(&self, cause: &str) {
        assert!(
            self.refusal.as_ref().is_some_and(|why| why.contains(cause)),
            "not {cause:?}: {:?}",
            self.refusal
        );
        assert!(self.records.is_empty(), "a refused file yields no record");
    }

    fn lifetimes(&self) -> Vec<Option<Lifetime>> {
        self.records.iter().map(|record| record.lifetime).collect()
    }
}

/// Formats a value: a string as it is, and a slice of a collection as in `hash[f:v,g:w]`.
fn shown(value: &Content) -> String {
    let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
    let element = |it: &Element| {
        if matches!(value, Content::Slice(slice) if slice.kind == Kind::Stream) {
            return text(&it.words().join(&b':'));
        }
        [&it.name].into_iter().chain(&it.value).map(text).collect::<Vec<_>>().join(":")
            + &it.expiry.map(|at| format!("@{}", at.0)).unwrap_or_default()
    };
    match value {
        Content::String(value) => text(value),
        Content::Slice(slice) => {
            format!(
                "{}[{}]",
                slice.kind.name(),
                slice.elements.iter().map(element).collect::<Vec<_>>().join(",")
            )
        }
    }
}

fn chosen(name: &str, bytes: impl AsRef<[u8]>, choices: &Choices) -> Told {
    Told::of(Origin::Stream(Box::new(io::Cursor::new(bytes.as_ref().to_vec()))), name, choices)
}

fn named(name: &str, bytes: impl AsRef<[u8]>) -> Told {
    chosen(name, bytes, &Choices::default())
}

fn piped(bytes: impl AsRef<[u8]>) -> Told {
    named("-", bytes)
}

fn as_format(format: &str, bytes: impl AsRef<[u8]>) -> Told {
    chosen("-", bytes, &Choices { format: Some(format.parse().unwrap()), ..Choices::default() })
}

fn fields(key: &str, value: &str) -> Choices {
    Choices { key: Some(key.to_owned()), value: Some(value.to_owned()), ..Choices::default() }
}

fn from_file(bytes: &[u8]) -> Told {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    Told::of(Origin::File(file, Default::default()), "file", &Choices::default())
}

fn packed(bytes: &[u8], compression: Compression) -> Vec<u8> {
    let mut out = Vec::new();
    let mut packer = crate::files::compression::Packer::new(&mut out, Some(compression));
    packer.write(bytes).unwrap();
    packer.finish().unwrap();
    out
}

#[test]
fn json_is_read_in_every_layout_whatever_the_file_is_called() {
    for (text, layout) in [
        ("{\"key\":\"a\",\"value\":\"1\"}\n  \n{\"Value\":\"2\",\"Key\":\"b\"}", "JSON Lines"),
        ("{\"key\":\"a\",\"value\":1}\r{\"key\":\"b\",\"value\":2}\r", "JSON Lines"),
        ("{\n \"key\": \"a\",\n \"value\": 1\n}\n{\n \"key\": \"b\",\n \"value\": 2\n}\n", "in a row"),
        ("\u{feff}[\r\n\t{\"key\":\"a\",\"value\":1},\r\n\t{\"key\":\"b\",\"value\":2}\r\n]", "array"),
        ("[\n{\"key\":\"a\",\"value\":1},\n{\"key\":\"b\",\"value\":2}\n]", "array"),
        ("[[\"a\", 1], [\"b\", \"2\"]]", "array"),
        ("{\n\t\"a\": 1,\n\t\"b\": \"\\u0032\"\n}", "one JSON object"),
    ] {
        for name in ["-", "all.txt", "all.csv", "all.jsonl.gz"] {
            named(name, text).is("a=1|b=2").says(layout);
        }
    }
    piped("[]").is("");
    piped("{}").is("");
    piped("\n").is("").says("empty");
}

#[test]
fn numbers_lists_and_objects_keep_their_json_text() {
    let text = r#"{"a": 1.10, "b": 123456789012345678901234567890, "c": [1, "x y", {"z": null}], "d": true}"#;
    piped(text).is(r#"a=1.10|b=123456789012345678901234567890|c=[1,"x y",{"z":null}]|d=true"#);
    piped(r#"{"a": 1e999, "b": [-1e999]}"#).is("a=1e999|b=[-1e999]");
    piped(r#"{"a": [1e999 2]}"#).is_refused("not JSON");
    piped(r#"{"a": null}"#).says("\"a\" is null");
    piped(r#"{"a": [1 2]}"#).is_refused("not JSON");
}

#[test]
fn other_fields_are_chosen_by_name_and_never_dropped_in_silence() {
    let text = "{\"id\":7,\"name\":\"Ann\",\"city\":\"Bonn\"}\n{\"id\":8,\"name\":\"Bob\"}\n";
    piped(text).is_refused(r#"no "key", but "id", "name", "city": choose two fields with --key and --value"#);
    piped(r#"[{"id":7,"name":"Ann"}]"#).is_refused("--key and --value");
    chosen("-", text, &fields("id", "name")).is("7=Ann|8=Bob").says("\"city\" was left out");
    piped(r#"{"items":[{"key":"a","value":"1"}]}"#).is_refused("inside the member \"items\"");
    as_format("json-object", r#"{"key":"a","value":"1"}"#).is("key=a|value=1");
    chosen("-", "A=1\n", &Choices { format: "env".parse().ok(), ..fields("a", "b") })
        .is_refused("do not apply");
}

#[test]
fn a_wrong_line_of_json_fails_alone_and_with_its_reason() {
    for (line, reason) in [
        (r#"{"key":"k"}"#, "no \"value\""),
        ("{\"key\": \"k\", \"val", "not JSON"),
        ("{\"key\":\"k\",\"value\":\"x\ty\"}", "not JSON: control character"),
        (r#"{"key":"k","value":"v",}"#, "trailing comma"),
        (r#"{"key":"k","value":null}"#, "is null"),
        (r#"{"key":"","value":"v"}"#, "the key is empty"),
        (r#"{"key":"k","value":"v", "key" :"b"}"#, "twice"),
        (r#"{"key":"k","value_base64":"!"}"#, "not base64"),
        (r#"{"key":"k","value":"v","expires_ms":-1}"#, "milliseconds since 1970"),
        (r#"{"key":"k","value":"v","expires_ms":1900000000}"#, "seems to be in seconds"),
        (r#"{"key":"k","value":"v","expireat":1900000000000}"#, "seems to be in milliseconds"),
        (r#"{"key":"k","value":"v","expireat":1900000000000.0}"#, "seems to be in milliseconds"),
        (r#"{"key":"k","value":"v","expires_ms":"4.10244E+12"}"#, "milliseconds since 1970"),
        (r#"{"key":"k","value":"v","ttl":"1h"}"#, "number of seconds"),
    ] {
        let told = piped(format!("{line}\n{{\"key\":\"a\",\"value\":\"1\"}}\n"));
        assert_eq!(told.says("line 1: ").says(reason).pairs(), "a=1", "{line}");
    }
}

#[test]
fn a_broken_document_yields_nothing() {
    let start = "[\n{\"key\":\"a\",\"value\":\"1\"},\n";
    piped(start).is_refused("line 3: the JSON is cut short");
    piped(format!("{start}]")).is_refused("trailing comma");
    piped(format!("{start}{{\"key\":\"b\",\"value\":\"2\",}}]"))
        .is_refused("line 3: not JSON: trailing comma");
    piped(format!("{start}// two\n]")).is_refused("comment");
    piped("{\"a\":1} x").is_refused("more follows");
    let long = format!("{{\"key\":\"a\",\"value\":\"{}\"}},\n", "v".repeat(100_000)).repeat(12);
    from_file(format!("[{long}").as_bytes()).is_refused("cut short");
    assert_eq!(from_file(format!("[{long}[\"b\",2]]").as_bytes()).records.len(), 13);
}

#[test]
fn the_encodings_of_windows_are_converted_and_others_must_be_named() {
    let units =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
    for text in ["\u{feff}name\tZoë\r\nb\t😀\r\n", "name\tZoë\nb\t😀\n"] {
        piped(units(text, u16::to_le_bytes)).is("name=Zoë|b=😀").says("UTF-16LE");
        piped(units(text, u16::to_be_bytes)).is("name=Zoë|b=😀").says("UTF-16BE");
    }
    piped(b"a\tgr\xf6\xdfer \x80\r\n\x1a").is("a=größer €").says("windows-1252");
    piped(b"a\tZo\xeb\nb\tDvo\xf8\xe1k\n").says("windows-1252 is a guess, which gives \"Dvoøák\", \"Zoë\"");
    let russian = b"a\t1\nb\t\xcc\xe8\xf0\n";
    let in_charset =
        |name: &str| chosen("-", russian, &Choices { charset: name.parse().ok(), ..Choices::default() });
    piped(russian).is_refused("line 2 is not UTF-8: name its encoding");
    in_charset("cp1251").is("a=1|b=Мир");
    in_charset("utf-8").is_refused("line 2: not UTF-8");
    assert_eq!(in_charset("bytes").records[1].value, Content::String(b"\xcc\xe8\xf0".into()));
    assert_eq!(as_format("tsv", russian).records[1].value, Content::String(b"\xcc\xe8\xf0".into()));
    piped(b"a\t\xc3\xab\nb\t\xeb\n").is_refused("line 2 is not UTF-8");
    let late = [format!("a\t{}\n", "v".repeat(100_000)).repeat(12).as_bytes(), b"b\tZo\xeb\n"].concat();
    from_file(&late).is_refused("line 13: not UTF-8");
}

#[test]
fn compressed_files_are_read_to_their_last_member_and_checked() {
    for (compression, name) in [(Compression::Gzip, "gzip"), (Compression::Zstd, "zstd")] {
        let joined =
            [packed(b"a\t1\n", compression), packed(b"", compression), packed(b"b\t2\n", compression)]
                .concat();
        piped(&joined).is("a=1|b=2").says(name);
        piped(&joined[..joined.len() - 1]).is_refused("cut short");
        let mut damaged = joined.clone();
        *damaged.last_mut().unwrap() ^= 1;
        piped(damaged).is_refused("damaged");
    }
    let gzip = packed(b"a\t1\n", Compression::Gzip);
    piped([&gzip[..], &[0; 20_000]].concat()).is("a=1");
    piped([&gzip[..], &[0; 20_000], b"x"].concat()).is_refused("other data follows");
    // These bytes are a skippable frame, followed by a frame that the `zstd` program wrote.
    piped(gtstore_protocol::text::from_hex(b"502a4d18010000000028b52ffd04582100006109310a27eb8fa8").unwrap())
        .is("a=1");
    let zstd = packed(b"a\t1\n", Compression::Zstd);
    for first in 0x50..=0x5f_u8 {
        piped([&[first][..], b"\x2a\x4d\x18\x04\0\0\0note", &zstd[..]].concat()).is("a=1");
    }
    piped(b"Z*M\t1\n").is("Z*M=1");
    piped(b"\x28\xb5\x2f\xfd\x00\xf8\x01\x00\x00").is_refused("window");
}

#[test]
#[ignore = "slow without optimisation"]
fn a_json_record_may_hold_a_string_as_long_as_those_of_redis_clients() {
    let long = format!(r#"{{"key":"long","value":"{}"}}"#, "x".repeat(9 << 20));
    let (first, last) = (r#"{"key":"a","value":"1"}"#, r#"{"key":"b","value":"2"}"#);
    for (text, place) in [
        (format!("{first}\n{long}\n{last}\n"), "line 2"),
        (format!("{long}\n{first}\n{last}\n"), "line 1"),
        (format!("[\n{first},\n{long},\n{last}\n]\n"), "record 2"),
    ] {
        let told = piped(text);
        assert_eq!((told.records.len(), &told.refusal), (3, &None), "{place}");
        assert!(told.records.iter().any(|record| record.weight() == 4 + (9 << 20)), "{place}");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn what_never_ends_is_refused_before_it_fills_the_memory() {
    use std::io::Read;
    for (start, filler, cause) in [
        ("", 0, "binary"),
        ("a\t1\nb\t", b'x', "line 2: a record is longer than"),
        ("key,value\na,\"", b'\n', "line 2: a record is longer than"),
        ("key,value\na,1\n", b',', "more than 16384 cells"),
        ("[{\"key\":\"a\",\"value\":1},\n", b'[', "line 2: a record is longer than"),
        ("*3\r\n$3\r\nSET\r\n$99999999999\r\n", b'x', "longer than"),
        ("[{\"key\":\"a\",\"value\":1},\n", b' ', "no record has come for"),
        ("A=1\n", b'\n', "a settings file may have at most"),
    ] {
        let endless = io::Cursor::new(start).chain(io::repeat(filler));
        let refusal = Told::of(Origin::Stream(Box::new(endless)), "-", &Choices::default()).refusal.unwrap();
        assert!(refusal.contains(cause), "{start:?}: {refusal}");
    }
    named("a.yaml", format!("a: {}{}", "[".repeat(200), "]".repeat(200))).is_refused("nested");
    named("a.toml", format!("a = {}", "[".repeat(100_000))).is_refused("nested");
    named("a.toml", format!("{}a = 1", "a.".repeat(100_000))).is_refused("");
}

#[test]
fn a_file_of_another_kind_is_refused_by_name() {
    for (bytes, name) in [
        (b"\xfd7zXZ\0\0\x04".as_slice(), "xz -dc"),
        (b"BZh91AY&SY\x01\xff", "bzip2 -dc"),
        (b"PK\x03\x04\x14\0a\tb", "zip archive"),
        (b"SQLite format 3\0", "SQLite"),
        (b"\x7fELF\x02\x01\x01\0\0\0\ta", "binary"),
        (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        (b"<?xml version=\"1.0\"?>\n<a b=\"c\"/>", "XML"),
        (b"-- dump\nINSERT INTO t VALUES (1,2);\n", "SQL"),
        (b"```csv\nkey,value\na,1\n```\n", "code fence"),
        (b"// made today\n{\"key\":\"a\",\"value\":\"1\"}\n", "comment"),
        (b"| key | value |\n|---|---|\n| a | 1 |\n", "drawn"),
        (b"Dear Ann\nthank you\nfor the apples, Bob\n", "--separator or --format"),
    ] {
        piped(bytes).is_refused(name);
    }
    piped("PAR1\tis a key\n").is("PAR1=is a key");
}

#[test]
fn data_that_is_in_no_record_counts_as_left_out() {
    for (text, has_left_out) in [
        ("key,value,city\na,1,Oslo\n", true),
        ("key,value,city,ttl\na,1,,60\n", false),
        ("a,1\n\nkey,value\nb,2\n", true),
        (r#"{"key":"a","value":"1","city":"Oslo"}"#, true),
        (r#"[{"key":"a","flags":7,"value":"MQ=="}]"#, true),
        (r#"[{"key":"a","flags":0,"value":"MQ=="}]"#, false),
        (r#"{"header":{"cluster_id":1},"kvs":[{"key":"YQ=="}],"more":true}"#, true),
    ] {
        let told = piped(text);
        assert!(!told.records.is_empty() && told.has_left_out == has_left_out, "{told:?}");
    }
}
