//! The dumps of other stores, and settings files.

use super::*;
use gtstore_protocol::types::WallMs;

/// A snapshot saved by Redis 7.0: four strings, one of them compressed and one with a TTL, and five collections.
pub(super) fn snapshot() -> Vec<u8> {
    let hex = "\
        524544495330303130fa0972656469732d76657206372e302e3135fa0a72656469732d62697473c040fa056374696d65c20b\
        e52e6bfa08757365642d6d656dc268da0f00fa08616f662d62617365c000fe00fb0901000161c001fc7bd8c32cbb03000000\
        0173046f70656e02017502017001710b01740c02000000020000000100020012016c01020d0d0000000200817802817902ff\
        1001680d0d0000000200816602817602ff00046c6f6e67c30b405a0361626361e04b0201626300016ec290eefeff11017a0c\
        0c0000000200816d020101ffffbc9cace95dba5ed0";
    gtstore_protocol::text::from_hex(hex.as_bytes()).unwrap()
}

#[test]
fn a_snapshot_of_redis_gives_its_strings_and_collections() {
    let mut told = piped(snapshot());
    told.records.sort_by_key(|record| record.key.clone());
    let long = "abc".repeat(30);
    told.is(&format!(
        "a=1|h=hash[f:v]|l=list[x,y]|long={long}|n=-70000|s=open|t=set[1,2]|u=set[p,q]|z=zset[m:1]"
    ));
    assert_eq!(told.lifetimes().iter().flatten().count(), 1);
    assert_eq!(told.lifetimes()[5], Some(Lifetime::Until(WallMs(4_102_444_800_123))));
    for at in 10..snapshot().len() {
        let mut damaged = snapshot();
        damaged[at] ^= 4;
        piped(damaged).is_refused("");
        piped(&snapshot()[..at]).is_refused("cut short");
    }
}

#[test]
fn commands_of_redis_keep_their_lifetimes_to_the_millisecond() {
    let protocol =
        "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$4\r\n1\r\n2\r\n*3\r\n$7\r\nPEXPIRE\r\n$1\r\na\r\n$4\r\n1501\r\n";
    assert_eq!(piped(protocol).is("a=1\r\n2").lifetimes(), [Some(Lifetime::For(1501))]);
    piped(&protocol[..27]).is_refused("cut short");
    let told = piped("SELECT 0\nset a \"x\\x41\\n\" ex 2\nMSET b 'y z' c 3\nEXPIREAT c 4102444800\n");
    let lifetimes = [Some(Lifetime::For(2000)), None, Some(Lifetime::Until(WallMs(4_102_444_800_000)))];
    assert_eq!(told.is("a=xA\n|b=y z|c=3").lifetimes(), lifetimes);
    assert_eq!(piped("RPUSH l 1\nRPUSH l 2\nEXPIRE l 5\nSET a 1\n").failures.len(), 1);
    assert_eq!(piped("SET a 1\nSELECT 2\nSET a 2\n").is("a=1|a=2").databases, [Some(0), Some(2)]);
    piped("SET a 1\nSELECT 2\nEXPIRE a 5\n").is_refused("command 3");
    piped("SET a 1\nSET b 2\nDEL a\n").is_refused("command 3, \"DEL\"");
}

#[test]
fn json_of_redis_consul_and_etcd_is_decoded() {
    let told = piped(
        r#"{"db":0,"key":"a","ttl":-1,"type":"string","value":"1","size":1}
{"db":1,"key":"b","ttl":3600,"type":"list","value":["x"],"size":1}"#,
    );
    told.is(r#"a=1|b=["x"]"#).says("redis-dump");
    assert_eq!(told.databases, [Some(0), Some(1)]);
    assert_eq!(told.lifetimes(), [None, Some(Lifetime::For(3_600_000))]);
    let consul = r#"{"key":"a","flags":7,"value":"MQ=="}"#;
    piped(consul).is("a=1").says("Consul").says("flags");
    as_format("jsonl", consul).is("a=MQ==");
    piped(r#"[{"LockIndex":0,"Key":"dir/","Flags":0,"Value":null}]"#).is("dir/=");
    let kvs =
        r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"value":"MQ==","lease":9},{"key":"Yg=="}"#;
    let etcd = format!(r#"{{"header":{{"cluster_id":1}},"kvs":[{kvs}],"more":true,"count":9}}"#);
    piped(etcd).is("a=1|b=").says("etcd").says("lease").says("--limit");
    piped(kvs.replace("},{", "}\n{")).is("a=1|b=");
    piped(r#"{"header":{"cluster_id":1}}"#).is("");
}

#[test]
fn settings_are_told_apart_by_their_content() {
    let env = "# keys\nexport A=1,2 # two\nB=\"x\\n${A}\ny\"\nC='\\n#'\nD=\n";
    piped(env).is("A=1,2|B=x\n${A}\ny|C=\\n#|D=").says(".env").says("not expanded");
    piped("; all\ntop = x\n[db]\nhost = a b\nport=\"5\"\n").is("top=x|db.host=a b|db.port=5").says("INI");
    let toml = "v = 1.10\n[db]\nports = [0x10, 2.5, \"x\"]\ntls.on = true\n[[u]]\nn = 'a'\n";
    piped(toml).is(r#"db.ports=[16,2.5,"x"]|db.tls.on=true|u=[{"n":"a"}]|v=1.10"#).says("TOML");
    let yaml = "---\nv: 1.10\ndb:\n  text: |\n    a, b\nlist:\n- 1\n- {a: '2', b: ~}\n";
    piped(yaml).is("v=1.10|db.text=a, b\n|list=[1,{\"a\":\"2\",\"b\":null}]").says("YAML");
    named("a.properties", "! c\na\\ b : x\\\n  y\nc \\u00eb\\ud83d\\ude00\n").is("a b=xy|c=ë😀");
    named("a.ini", "[a] ; b\nurl: /?c=d\ne = f: g\n").is("a.url=/?c=d|a.e=f: g");
    named("prod.env.gz", "A = 1\n").is("A=1").says(".env");
}

#[test]
fn a_wrong_line_of_settings_refuses_the_file() {
    piped("A=1\nB=\"open\n").is_refused("line 2: a quote is not closed");
    named("a.ini", "[a]\nb=1\nwhat\n").is_refused("line 3");
    named("a.ini", "[a]\nb=1\n[c] d=2\n").is_refused("line 3: text follows");
    named("a.toml", "a = 1\nb = what\n").is_refused("line 2: not TOML");
    named("a.yaml", "a: {}\nb: !!str 1\n").is("a={}|b=1");
    named("a.toml", "a = {}\n").is("a={}");
    named("a.yaml", "a: !!binary MQ==\n").is_refused("the YAML has a tag");
    named("a.yaml", "a:\n  <<: {b: 1}\n").is_refused("the YAML has a merge key");
    piped("a: &x [1]\nb: *x\n").is_refused("line 2: the YAML has an alias");
    piped("a: 1\n---\nb: 2\n").is_refused("second document");
}

/// A snapshot without a checksum, which has `between` between two strings.
pub(super) fn snapshot_around(header: &str, between: &[&[u8]]) -> Vec<u8> {
    [header.as_bytes(), b"\xfe\0\0\x01a\x011", &between.concat(), b"\0\x01b\x012\xff", &[0; 8]].concat()
}

#[test]
fn a_key_of_any_other_type_fails_alone() {
    const TIME: &[u8] = &[9; 8];
    const TAGGED: &[u8] = b"\x02\x07\x031234\x0412345678\x05\x01s\0";
    let values: [(&str, u8, &[&[u8]]); 2] = [
        ("REDIS0012", 7, &[b"\x81", TIME, TAGGED]),
        ("REDIS0014", 28, &[b"\x02\x01\x07\x05\x03\x01x\x06\x01", TIME]),
    ];
    for (header, kind, value) in values {
        let told = piped(snapshot_around(header, &[&[kind], b"\x01k", &value.concat()]));
        assert_eq!(told.says("record 2: \"k\" is ").pairs(), "a=1|b=2", "type {kind}");
    }
    piped(snapshot_around("VALKEY080", &[b"\xf3\x01j\x01\0\x05"])).is("a=1|b=2").says("Valkey").says("slots");
    piped(snapshot_around("VALKEY080", &[b"\x19\x01k"])).is_refused("unknown type (25)");
    piped(snapshot_around("VALKEY099", &[])).is_refused("of Valkey snapshots is not supported");
}

#[test]
fn what_is_skipped_beside_the_keys_is_named_and_counts_as_left_out() {
    const MODULE: &[u8] = b"\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x01\x02\x01";
    let skipped: [(&[&[u8]], &str); 4] = [
        (&[MODULE, b"\x02\x01\x05\x01s\0"], "a module (ft_index0)"),
        (&[b"\xf3\x01meta\x05\x01s\0"], "a module has attached"),
        (&[b"\xf5\x11#!lua name=shop\nf"], "library \"shop\""),
        (&[b"\xf1"], "mark against eviction"),
    ];
    for (between, name) in skipped {
        assert!(piped(snapshot_around("REDIS0017", between)).is("a=1|b=2").says(name).has_left_out);
    }
    let unused = piped(snapshot_around("REDIS0017", &[MODULE, b"\x02\0\0"]));
    assert!(!unused.is("a=1|b=2").has_left_out);
}

#[test]
fn a_snapshot_of_redis_8_12_is_read() {
    let file = b"524544495330303137fa0972656469732d76657206382e31322e32fa0a72656469732d62697473c040fa056374696d65c23b49\
        426bfa08757365642d6d656dc260a41000fa08616f662d62617365c000f2000201610162fe00fb070123046d616e7900d8c32cbb030000\
        0201017900017820056c6172676500066c6f6e676572c00221046269747302c31d24010100e00100043a30000001600e02030010200707\
        010007000a000f00fc00d8c32cbb030000f100046b6570740176220463616c6d00000000000000000c0c00000002008178020001ff1e05\
        736d616c6c0e0e000000030000018178020101ff220366657700d8c32cbb03000019190000000400817902f400d8c32cbb030000098178\
        020001ffff63cb2d47b2306290";
    let told = piped(gtstore_protocol::text::from_hex(file).unwrap());
    assert_eq!(told.pairs(), "large=hash[a:longer,b:2]|bits=A!|kept=v|calm=set[x]|small=hash[a:x,b:1]");
    told.says("\"many\" is a set whose members expire")
        .says("\"few\" is a set whose")
        .says("against eviction");
    assert!(told.lifetimes()[2].is_some(), "the mark stands between the key and its expiry");
    piped(snapshot_around("REDIS0018", &[])).is_refused("gtstore import redis://HOST");
}

#[test]
fn the_compressed_snapshots_of_valkey_9_2_are_read_and_checked() {
    const KEYS: &str = "56414c4b4559303831fa0a76616c6b65792d76657205392e322e32fa0a72656469732d62697473c040fa056374696d\
        65c23b49426bfa08757365642d6d656dc2MEMORYfa08616f662d62617365c000fe00fb0200000161c00117017001047061746801016601\
        76ff0000000000000000";
    for (codec, head, memory, tail) in [
        ("LZ4", "5643530101000104224d185440ae71000080", "584c1900", "739f000900000000739f0009"),
        ("zstd", "5643530102000128b52ffd0458890300", "a8424e00", "497b335f"),
    ] {
        let hex = [head, &KEYS.replace("MEMORY", memory), tail].concat();
        let mut file = gtstore_protocol::text::from_hex(hex.as_bytes()).unwrap();
        assert_eq!(piped(&file).says(codec).says("\"p\" is a path hash").pairs(), "a=1");
        piped(&file[..file.len() - 1]).is_refused("cut short");
        piped(&file[..7]).is_refused("cut short");
        piped([&file[..], b"*1\r\n$4\r\nPING\r\n"].concat()).is_refused("damaged");
        // The snapshot itself has no checksum.
        file[40] ^= 1;
        piped(&file).is_refused("damaged");
    }
    piped(b"VCS\x01\x03\0\x01").is_refused("a snapshot of Valkey");
    piped(snapshot_around("VALKEY081", &[b"\xf2*1\r\n"])).is_refused("commands between its keys");
}

#[test]
fn a_stream_is_read_in_each_version_of_its_encoding() {
    const TIME: &[u8] = &[9, 0, 0, 0, 0, 0, 0, 0];
    const ID: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0];
    // A stream's listpack. Its header counts one live entry and no deleted one, and names the field `f`. The entry
    // follows, with the listpack's first id and the value `v`.
    let listpack =
        b"\x1d\x1d\0\0\0\x0a\0\x01\x01\0\x01\x01\x01\x81f\x02\0\x01\x02\x01\0\x01\0\x01\x81v\x02\x04\x01\xff";
    let entries = &[b"\x01\x10", ID, listpack, b"\x01\x05\0"].concat();
    let group = &[b"\x05\0\0\0\x01\x01\x01g\x05\0\x01\x01", ID, TIME, b"\x03\x01\x01c", TIME, TIME].concat();
    let producers = b"\x09\x09\x01\x01p\x01\x01i\x01\x01\x01\0";
    let values: [(&str, u8, &[&[u8]]); 4] = [
        ("REDIS0009", 15, &[entries, b"\x01\x01g\x05\0\x01", ID, TIME, b"\x03\x01\x01c", TIME, b"\x01", ID]),
        ("VALKEY080", 21, &[entries, group, b"\x01", ID]),
        ("REDIS0013", 26, &[entries, group, b"\x01", ID, producers]),
        ("REDIS0014", 27, &[entries, group, b"\0\x01", ID, producers]),
    ];
    for (header, kind, value) in values {
        let (read, owner) = (if kind == 15 { -1 } else { 1 }, if kind == 27 { "" } else { "c" });
        let pairs = piped(snapshot_around(header, &[&[kind], b"\x01k", &value.concat()])).pairs();
        let elements = ["5-0:f:v", "ids:5-0:1:0-0", &format!("group:g:5-0:{read}"), "consumer:g:c"];
        assert!(elements.iter().all(|element| pairs.contains(element)), "type {kind}: {pairs}");
        assert!(pairs.contains(&format!("pending:g:{owner}:5-0:9:3")) && pairs.ends_with("|b=2"), "{pairs}");
    }
}

#[test]
fn yaml_means_what_its_specification_says() {
    let yaml = |text| named("a.yaml", text);
    yaml("a: !!str null\nb: ! ~\nc: !!seq [!!str 1, !!int '2', ! 3]\n").is(r#"a=null|b=~|c=["1",2,"3"]"#);
    yaml("a: [True, FALSE, yes, 0x1F, 0o7, +1, -.5, 2.e3, 1e999, 007, .inf, .]\n")
        .is(r#"a=[true,false,"yes",31,7,1,-0.5,2.0e3,1e999,"007",".inf","."]"#);
    yaml("a: |\n  x\nb: |\n  x").is("a=x\n|b=x");
    yaml("a: |\n  x\n# end").is("a=x\n");
    for tagged in
        ["a: !Join ['-', [b]]\n", "a: !Sub {b: 1}\n", "a: !!set {b}\n", "a: !str 1\n", "!Top\na: 1\n"]
    {
        yaml(tagged).is_refused("the YAML has a tag");
    }
}

#[test]
fn settings_with_a_nul_byte_are_refused() {
    named("a.yaml", "first: 1\n\0\nb: 2\n").is_refused("line 2: it has a NUL byte");
    named("a.env", "FIRST=1\n\0\0B=2\n").is_refused("line 2: it has a NUL byte");
}

#[test]
fn indented_lines_of_ini_continue_a_value() {
    named("setup.cfg", "[o]\nneeds =\n  a>=2\n  # old\n\n  b==1\n\nlist:\n\tx\nc = 1\n")
        .is("o.needs=\na>=2\n\nb==1|o.list=\nx|o.c=1")
        .says("indented lines");
    named("a.ini", "[a]\n\tb = 1\n    c = 2\n      [d]\n      e = 3\n").is("a.b=1|a.c=2|d.e=3");
}

#[test]
fn the_depths_of_toml_add_up_to_one_limit() {
    let nested = |tables: usize, parts: usize| {
        let open = format!("{{{}a = ", "a.".repeat(parts - 1));
        format!("y = 1.5\nx = [{}1{}]\n", open.repeat(tables), "}".repeat(tables))
    };
    assert_eq!(named("a.toml", nested(7, 8)).records.len(), 2);
    for name in ["a.toml", "-"] {
        named(name, nested(9, 8)).is_refused("line 2: it is nested more than 64 deep");
        named(name, nested(75, 75)).is_refused("nested");
    }
    let flat: String = (0..100).map(|at| format!("[t{at}.u]\na.b = [{{c.d = 1}}, {{e = [2]}}]\n")).collect();
    assert_eq!(named("a.toml", flat).records.len(), 100);
}
