//! Valid and invalid command lines.

use super::*;

fn settings(args: &[&str]) -> Result<Settings, String> {
    let matches = program().options.parse(args).unwrap();
    Settings::from_matches(&matches, &Config::default())
}

#[test]
fn a_bare_command_line_is_ten_seconds_of_half_gets_half_puts() {
    let settings = settings(&[]).unwrap();
    assert_eq!(settings.managers, [MANAGER_DEFAULT]);
    assert_eq!((settings.conns, settings.pipeline, settings.in_flight()), (50, 1, 50));
    assert_eq!(settings.until, Until::Elapsed(Duration::from_secs(10)));
    assert_eq!(settings.mix, [(OpKind::Get, 0.5), (OpKind::Put, 0.5)]);
    assert_eq!(
        (settings.spread, settings.value_bytes, settings.keys),
        (Spread::Uniform, (100, 100), 100_000)
    );
    assert!(settings.rates.is_empty() && !settings.fill && !settings.verify && !settings.strict);
    assert_eq!((settings.r, settings.w, settings.timeout_ms), (0, 0, REQUEST_TTL_MS));
    assert_eq!((settings.routing, settings.output), (Routing::Forwarder, Output::Table));
}

#[test]
fn every_option_is_heard() {
    let line = "--manager a:1,b --conns 3 --pipeline 7 --ops 9 --ratio 0.75 --value-bytes 100-4K --keys 11 \
                --key-prefix p -k other --seed 5 --routing direct -r 1 -w 3 --timeout-ms 50 -o json \
                --strict --fill --verify --distribution latest --rate 7 --json a --csv b --hdr c --html d";
    let settings = settings(&line.split_whitespace().collect::<Vec<_>>()).unwrap();
    assert_eq!(settings.managers, ["a:1", "b:7400"]);
    assert_eq!((settings.conns, settings.pipeline, settings.until), (3, 7, Until::Ops(9)));
    assert_eq!(settings.mix, [(OpKind::Get, 0.75), (OpKind::Put, 0.25)]);
    assert_eq!((settings.spread, settings.value_bytes, settings.keys), (Spread::Latest, (100, 4096), 11));
    assert!(settings.strict && settings.fill && settings.verify);
    assert_eq!(settings.rates, [7]);
    let Files { json, csv, hdr, html } = settings.files;
    assert_eq!([json, csv, hdr, html].map(Option::unwrap), ["a", "b", "c", "d"].map(PathBuf::from));
    assert_eq!((settings.key_prefix.as_str(), settings.keyspace.as_str()), ("p", "other"));
    assert_eq!((settings.seed, settings.r, settings.w, settings.timeout_ms), (5, 1, 3, 50));
    assert_eq!((settings.routing, settings.output), (Routing::Direct, Output::Json));
}

#[test]
fn values_that_cannot_work_are_refused_by_name() {
    for (args, names) in [
        (&["--conns", "0"][..], "--conns"),
        (&["--conns", "5000"], "--conns"),
        (&["--pipeline", "0"], "--pipeline"),
        (&["--pipeline", "1000000"], "--pipeline"),
        (&["--ops", "0"], "--ops"),
        (&["--ops", "5", "--duration", "1"], "--duration"),
        (&["--duration", "0"], "--duration"),
        (&["--duration", "-1"], "--duration"),
        (&["--duration", "NaN"], "--duration"),
        (&["--ratio", "1.1"], "--ratio"),
        (&["--ratio", "NaN"], "--ratio"),
        (&["--value-bytes", "2M"], "--value-bytes"),
        (&["--value-bytes", "9-8"], "--value-bytes"),
        (&["--value-bytes", "9-"], "--value-bytes"),
        (&["--value-bytes", "15", "--verify"], "--verify"),
        (&["--ttl-ms", "0"], "--ttl-ms"),
        (&["--ttl-ms", "5", "--verify"], "--ttl-ms"),
        (&["--txn-keys", "0"], "--txn-keys"),
        (&["--txn-keys", "129"], "--txn-keys"),
        (&["--txn-keys", "3", "--keys", "2"], "--txn-keys"),
        (&["--txn-keys", "2", "--workload", "f"], "--txn-keys"),
        (&["--txn-keys", "2", "--value-bytes", "512KiB"], "--txn-keys"),
        (&["--workload", "g"], "--workload"),
        (&["--workload", "a", "--ratio", "1"], "--ratio"),
        (&["--distribution", "normal"], "--distribution"),
        (&["--rate", "2000000"], "--rate"),
        (&["--rate", "5", "--sweep", "5"], "--sweep"),
        (&["--sweep", "0"], "--sweep"),
        (&["--sweep", "9-8"], "--sweep"),
        (&["--sweep", "1,,2"], "--sweep"),
        (&["--keys", "0"], "--keys"),
        (&["--key-prefix", &"x".repeat(KEY_BYTES_MAX)], "--key-prefix"),
        (&["--routing", "fastest"], "--routing"),
        (&["-r", "8"], "-r"),
        (&["-r", "0"], "-r"),
        (&["-k", ""], "-k"),
        (&["-w", "x"], "-w"),
        (&["--timeout-ms", "0"], "--timeout-ms"),
        (&["-o", "xml"], "-o"),
        (&["--manager", "no:where"], "--manager"),
    ] {
        let error = settings(args).unwrap_err();
        assert!(error.contains(names), "{args:?}: {error}");
    }
}

#[test]
fn a_workload_brings_its_keys_unless_told_otherwise() {
    let spread = |args: &[&str]| settings(args).unwrap().spread;
    assert_eq!(spread(&["--workload", "d"]), Spread::Latest);
    assert_eq!(spread(&["--workload", "d", "--distribution", "uniform"]), Spread::Uniform);
}

#[test]
fn a_sweep_is_a_list_or_ten_even_steps() {
    let rates = |text| settings(&["--sweep", text]).unwrap().rates;
    assert_eq!(rates("5,3,4"), [5, 3, 4]);
    assert_eq!(rates("100-1000"), [100, 200, 300, 400, 500, 600, 700, 800, 900, 1000]);
}
