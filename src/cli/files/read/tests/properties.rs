//! Properties: every export is read back exactly, and no bytes make a reader panic.

use super::*;
use crate::files::collection::{Kind, score};
use crate::files::record::Slicer;
use crate::files::writer::{Form, Writer};
use gtstore_protocol::limits::SECTORS_DEFAULT;
use gtstore_protocol::ring::{sector_of, tag_of};
use gtstore_protocol::types::WallMs;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

/// Fragments that are significant in some file format, from which random inputs are built.
const PIECES: &[&str] = &[
    "key",
    "value",
    "ttl",
    "a",
    "1",
    "ë",
    "\t",
    "\n",
    "\r",
    "\r\n",
    " ",
    ",",
    ";",
    "|",
    "\"",
    "'",
    "\\",
    "\\n",
    "\\N",
    "=",
    ": ",
    "#",
    "{",
    "}",
    "[",
    "]",
    "\u{feff}",
    "\0",
    "C:",
    "SET a ",
    "```",
    "<",
    ">",
    "sep=",
    "- ",
    "REDIS0009",
    "*1",
    "$1",
    "{\"key\":\"a\",\"value\":",
    "\\u",
    "PAR1",
    "+",
    "-",
    "@",
    "\u{202e}",
    "expires_ms",
    "{\"key\":\"a\",\"type\":\"zset\",\"more\":true,\"elements\":[",
    "{\"key\":\"a\",\"type\":\"set\",\"offset\":18446744073709551615,\"elements\":[1",
    "]}\n",
];
const FORMATS: &[&str] = &[
    "",
    "",
    "jsonl",
    "json",
    "json-object",
    "tsv",
    "tsv-raw",
    "csv",
    "redis",
    "env",
    "ini",
    "properties",
    "toml",
    "yaml",
];

fn tricky_text(pieces: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    vec(select(PIECES), pieces).prop_map(|pieces| pieces.concat().into_bytes())
}

fn field(least: usize) -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![4 => tricky_text(least..4), 1 => vec(any::<u8>(), least..20)]
}

/// Records in the order of an export.
fn records<S: Strategy<Value = Vec<u8>>>(field: fn(usize) -> S) -> impl Strategy<Value = Vec<Record>> {
    let expiry = proptest::option::of(1u64 << 40..).prop_map(|at| at.map(|ms| Lifetime::Until(WallMs(ms))));
    let record = (field(1), field(0), expiry)
        .prop_map(|(key, value, lifetime)| Record { lifetime, ..Record::new(key, value) });
    vec(record, 0..14).prop_map(|mut records| {
        records.sort_by_key(|Record { key, .. }| {
            (sector_of(key, SECTORS_DEFAULT.into()), tag_of(key), key.clone())
        });
        records
    })
}

/// Generates the slices of one collection. Occasionally the collection is large enough for more than one.
fn collection() -> impl Strategy<Value = Vec<Record>> {
    let elements = vec((field(0), field(0), prop::num::f64::ANY), 1..6);
    let (expiry, times) = (proptest::option::of(1u64 << 40..), prop_oneof![30 => Just(1), 1 => Just(400)]);
    (field(1), select(&Kind::ALL[..]), expiry, elements, times).prop_map(
        |(key, kind, expiry, elements, times)| {
            let mut slicer = Slicer::new(key, kind, 0, expiry.map(|ms| Lifetime::Until(WallMs(ms))));
            let mut records = Vec::new();
            for (name, value, number) in elements.iter().cycle().take(times * elements.len()).cloned() {
                let value = match kind {
                    Kind::Stream => {
                        records.extend(slicer.add(Element::of_words(&[b"1-2".to_vec(), name, value])));
                        continue;
                    }
                    Kind::Hash => Some(value),
                    Kind::List | Kind::Set => None,
                    Kind::SortedSet => score(number).or(score(f64::INFINITY)),
                };
                let expiry = (kind == Kind::Hash && number > 0.0).then_some(WallMs(number.to_bits()));
                records.extend(slicer.add(Element { name, value, expiry }));
            }
            records.push(slicer.finish(false));
            records
        },
    )
}

fn exported(records: &[Record], style: (Form, Option<Compression>), is_raw: bool) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes, style, is_raw).unwrap();
    for record in records {
        writer.write_record(record).unwrap();
    }
    writer.finish().unwrap();
    bytes
}

fn compression() -> impl Strategy<Value = Option<Compression>> {
    select(&[None, None, Some(Compression::Gzip), Some(Compression::Zstd)][..])
}

#[test]
fn formulas_are_made_text_and_numbers_are_not() {
    let written = |value: &str, form, is_raw| {
        let text = String::from_utf8(exported(&[Record::new("k", value)], (form, None), is_raw)).unwrap();
        text.lines().last().unwrap().to_owned()
    };
    for (value, csv, tabs) in [
        ("=1+1", "k,'=1+1,\"\"", "k\t\\x3d1+1"),
        ("-2+3", "k,'-2+3,\"\"", "k\t\\x2d2+3"),
        (" @A1", "k,' @A1,\"\"", "k\t\\x20@A1"),
        ("\"=1\"", "k,\"\"\"=1\"\"\",", "k\t\\x22=1\""),
        ("a;=1", "k,\"a;=1\",", "k\ta;=1"),
    ] {
        assert_eq!([written(value, Form::Csv, false), written(value, Form::Tabs, false)], [csv, tabs]);
    }
    for value in ["-5", "+4930123", "-1.5e-3", "-.5", "'=1", "a=1"] {
        assert_eq!(written(value, Form::Csv, false), format!("k,{value},"));
        assert_eq!(written(value, Form::Tabs, false), format!("k\t{value}"));
    }
    assert_eq!([written("=1", Form::Csv, true), written("=1", Form::Tabs, true)], ["k,=1,", "k\t=1"]);
}

#[test]
fn tabs_of_earlier_releases_are_still_known_for_an_export() {
    let mut keys: Vec<String> = (0..20).map(|key| format!("={key}")).collect();
    keys.sort_by_key(|key| (sector_of(key.as_bytes(), SECTORS_DEFAULT.into()), tag_of(key.as_bytes())));
    let lines: String = keys.iter().map(|key| format!("{key}\tC:\\t\u{202e}\n")).collect();
    assert!(piped(lines).records.iter().map(|record| shown(&record.value)).eq(["C:\t\u{202e}"; 20]));
}

proptest! {
    #[test]
    fn exported_json_is_imported_exactly(records in records(field), compression in compression()) {
        for form in [Form::JsonLines, Form::JsonArray] {
            prop_assert_eq!(&piped(exported(&records, (form, compression), false)).records, &records);
        }
    }

    #[test]
    fn exported_collections_are_imported_exactly(parts in vec(prop_oneof![collection(), records(field)], 1..4)) {
        let records = parts.concat();
        for form in [Form::JsonLines, Form::JsonArray] {
            let told = piped(exported(&records, (form, None), false));
            prop_assert_eq!((&told.records, told.failures, told.notes), (&records, vec![], vec![]));
        }
    }

    /// These snapshots have no checksum, so the damage reaches the readers of the encodings.
    #[test]
    fn no_damage_to_an_encoded_collection_panics(at: prop::sample::Index, noise in vec(any::<u8>(), 1..6)) {
        for (mut bytes, _) in collections::encodings() {
            let at = 10 + at.index(bytes.len() - 10);
            bytes.iter_mut().skip(at).zip(&noise).for_each(|(byte, noise)| *byte = *noise);
            let told = piped(bytes);
            prop_assert!(told.refusal.is_none() || told.records.is_empty());
        }
    }

    #[test]
    fn exported_tabs_are_imported_exactly_whatever_they_resemble(mut records in records(field), is_raw: bool) {
        records.iter_mut().for_each(|record| record.lifetime = None);
        let bytes = exported(&records, (Form::Tabs, None), is_raw);
        prop_assert_eq!(&named("all.tsv", &bytes).records, &records);
        prop_assert_eq!(&as_format("tsv", &bytes).records, &records);
    }

    #[test]
    fn exported_csv_is_imported_exactly(
        records in records(|least| tricky_text(least..5)),
        compression in compression(),
        is_raw: bool,
    ) {
        prop_assert_eq!(&piped(exported(&records, (Form::Csv, compression), is_raw)).records, &records);
    }

    #[test]
    fn no_exported_cell_begins_a_formula(records in records(|least| tricky_text(least..5))) {
        for (form, separator) in [(Form::Csv, b','), (Form::Tabs, b'\t')] {
            // Parse the export as a spreadsheet would, which removes quotes in both CSV and TSV.
            let mut reader = csv_core::ReaderBuilder::new().delimiter(separator).build();
            let (bytes, mut cell) = (exported(&records, (form, None), false), [0; 4096]);
            let mut rest = bytes.as_slice();
            while !rest.is_empty() {
                let (_, used, made) = reader.read_field(rest, &mut cell);
                let cell = str::from_utf8(&cell[..made]).unwrap().trim_start();
                let is_number = cell.trim().parse::<f64>().is_ok();
                prop_assert!(is_number || !cell.starts_with(['=', '+', '-', '@']), "{:?}", cell);
                rest = &rest[used..];
            }
        }
    }

    #[test]
    fn no_text_panics_and_its_records_do_not_depend_on_how_it_arrives(
        bytes in prop_oneof![4 => tricky_text(0..40), 1 => vec(any::<u8>(), 0..60)],
        chunk_bytes in 1..9usize,
    ) {
        let mut source = Origin::Stream(Box::new(io::Cursor::new(bytes.clone()))).open().unwrap();
        prop_assume!(source.read_head().is_ok() && source.is_whole());
        for format in FORMATS {
            let choices = Choices { format: format.parse().ok(), ..Choices::default() };
            let Ok(reading) = Reading::choose(&source, None, Standing::Unrelated, &choices) else { continue };
            let found = |size: usize| {
                let chunks: Vec<_> = bytes.chunks(size).map(|chunk| Ok(chunk.to_vec())).collect();
                let mut found = Vec::new();
                let ended = reading.run(Box::new(chunks.into_iter()), &mut |Found { place, parsed, .. }| {
                    found.push((place, parsed));
                    Ok(())
                });
                (found, ended.map_err(|error| error.to_string()))
            };
            prop_assert_eq!(found(chunk_bytes), found(usize::MAX), "as {:?}", format);
        }
    }

    #[test]
    fn no_damage_to_binary_data_panics(at: prop::sample::Index, noise in vec(any::<u8>(), 1..6)) {
        let text = "key\tvalue value value\n".repeat(50);
        let [zstd, gzip] = [Compression::Zstd, Compression::Gzip].map(|kind| packed(text.as_bytes(), kind));
        for mut bytes in [dumps::snapshot(), zstd, gzip] {
            let at = at.index(bytes.len());
            bytes.iter_mut().skip(at).zip(&noise).for_each(|(byte, noise)| *byte = *noise);
            piped(bytes);
        }
    }
}
