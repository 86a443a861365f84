//! The parts of an append-only directory.

use super::dumps::snapshot_around;
use super::*;
use std::fs;
use tempfile::TempDir;

const BASE: &str = "appendonly.aof.2.base.rdb";
const INCR: &str = "appendonly.aof.2.incr.aof";
const MANIFEST: &str = "appendonly.aof.manifest";
const LISTED: &str = "file appendonly.aof.2.base.rdb seq 2 type b\nfile appendonly.aof.1.incr.aof seq 1 type h\n\
                      file appendonly.aof.2.incr.aof seq 2 type i startoffset 7\n";
const SET: &[u8] = b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nc\r\n$1\r\n3\r\n";

/// A snapshot of two keys, whose field `aof-base` has this value.
fn base(header: &str, mark: u8) -> Vec<u8> {
    let mut bytes = snapshot_around(header, &[]);
    bytes.splice(9..9, [b"\xfa\x0aredis-bits\xc0\x40\xfa\x08aof-base\xc0", &[mark][..]].concat());
    bytes
}

fn directory(files: &[(&str, &[u8])]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, bytes)| fs::write(directory.path().join(name), bytes).unwrap());
    directory
}

fn read_in(directory: &TempDir, name: &str) -> Told {
    let path = directory.path().join(name);
    let origin = Origin::File(fs::File::open(&path).unwrap(), std::sync::Arc::default());
    Told::of(origin, path.to_str().unwrap(), &Choices::default())
}

#[test]
fn no_part_of_a_directory_with_later_writes_is_imported() {
    // The base file has no mark if Valkey has got it from its master.
    for base in [base("REDIS0010", 1), base("VALKEY080", 1), base("VALKEY080", 0)] {
        let parts = directory(&[(BASE, &base), (INCR, SET), (MANIFEST, LISTED.as_bytes())]);
        let name = parts.path().file_name().unwrap().to_str().unwrap();
        for part in [BASE, INCR, MANIFEST, "."] {
            read_in(&parts, part)
                .is_refused(&format!("--appenddirname {name} --appendfilename appendonly.aof\n"));
        }
    }
}

#[test]
fn the_only_part_with_data_is_all_of_it() {
    let parts = directory(&[(BASE, &base("REDIS0010", 1)), (INCR, b""), (MANIFEST, LISTED.as_bytes())]);
    read_in(&parts, BASE).is("a=1|b=2");
    for other in [INCR, MANIFEST, "."] {
        read_in(&parts, other).is_refused(BASE);
    }
    let no_keys = [&b"REDIS0010\xfa\x08aof-base\xc0\x01\xff"[..], &[0; 8]].concat();
    read_in(&directory(&[(BASE, &no_keys), (INCR, SET), (MANIFEST, LISTED.as_bytes())]), INCR).is("c=3");
}

#[test]
fn a_part_is_refused_unless_its_manifest_and_all_other_parts_vouch_for_it() {
    let (base, older) = (base("REDIS0010", 0), "appendonly.aof.1.base.rdb");
    read_in(&directory(&[(BASE, &base), (INCR, b"")]), BASE).is_refused("only a part");
    read_in(&directory(&[(BASE, &base), (MANIFEST, LISTED.as_bytes())]), BASE).is_refused("only a part");
    read_in(&directory(&[(BASE, &base), (INCR, b""), (MANIFEST, b"file")]), BASE).is_refused("only a part");
    let parts = directory(&[(older, &base), (BASE, b""), (INCR, b""), (MANIFEST, LISTED.as_bytes())]);
    read_in(&parts, older).is_refused("only a part");
    read_in(&directory(&[("my db.7.base.aof.gz", SET)]), "my db.7.base.aof.gz")
        .is_refused("filename 'my db'");
}

#[test]
fn the_file_of_redis_6_is_a_part_once_a_manifest_lists_it() {
    let listed = LISTED.replace(BASE, "appendonly.aof");
    let parts = directory(&[("appendonly.aof", SET), (INCR, SET), (MANIFEST, listed.as_bytes())]);
    read_in(&parts, "appendonly.aof").is_refused("only a part");
    read_in(&directory(&[("appendonly.aof", SET), (MANIFEST, b"another kind")]), "appendonly.aof").is("c=3");
}

#[test]
fn without_its_name_a_part_is_known_by_its_content() {
    for header in ["REDIS0010", "VALKEY080"] {
        piped(base(header, 1)).is_refused("the base file of an append-only directory");
        piped(base(header, 0)).is("a=1|b=2");
    }
    assert!(super::super::aof::check_head(&base("REDIS0010", 1)[..25], true).is_err(), "more must come");
    piped(LISTED).is_refused("the manifest of an append-only directory");
    let stamped = [b"#TS:1700000000\r\n", SET].concat();
    piped(stamped.clone()).is_refused("only a part");
    read_in(&directory(&[(BASE, b""), (INCR, &stamped), (MANIFEST, LISTED.as_bytes())]), INCR).is("c=3");
    piped(SET).is("c=3").says("append-only");
}

#[test]
fn a_compressed_copy_of_a_part_is_refused_beside_its_original() {
    let copy = format!("{INCR}.gz");
    let parts = directory(&[(BASE, b""), (INCR, SET), (&copy, SET), (MANIFEST, LISTED.as_bytes())]);
    read_in(&parts, &copy).is_refused("only a part");
}
