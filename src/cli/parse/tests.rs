//! Valid and invalid command lines.

use super::*;
use crate::execute::Runs;
use crate::options::Program;
use gtstore_client::Key;
use gtstore_protocol::limits::KEY_BYTES_MAX;

fn args(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

fn parsed(line: &str) -> Result<Parsed, Failure> {
    parse(&args(line), &Globals::default())
}

fn refusal(line: &str) -> Failure {
    parsed(line).err().unwrap_or_else(|| panic!("'{line}' is accepted"))
}

fn run(line: &str) -> (Globals, Command) {
    let Parsed::Run(globals, command) = parsed(line).unwrap() else { panic!("{line}") };
    (*globals, *command)
}

/// Parses a valid command line, and returns the result of `parser` on its arguments.
pub(crate) fn read<T>(line: &str, parser: impl FnOnce(&Arguments<'_>) -> Result<T, Failure>) -> T {
    run(line);
    let specific = commands::all().flat_map(|spec| spec.options).copied().collect();
    let matches = getopts(&specific, &args(line)).unwrap();
    let words = command_words(&matches).unwrap();
    let (spec, words) = find(&words[0], &words[1..]).unwrap();
    parser(&Arguments { name: spec.name, usage: spec.usage, words, matches: &matches }).unwrap()
}

/// The command's name and its positional arguments.
fn words(line: &str) -> String {
    read(line, |given| Ok(format!("{}: {}", given.name, given.words.join(" "))))
}

#[test]
fn globals_may_stand_before_or_after_the_command() {
    let before = run("-k carts -o json -r 1 --manager a:1,b:2 get k");
    let after = run("get k --manager a:1,b:2 -r 1 -o json -k carts");
    assert_eq!(before.0, after.0);
    assert_eq!(before.0.store.addrs, ["a:1", "b:2"]);
    assert_eq!((before.0.store.r, before.0.store.keyspace.as_str()), (1, "carts"));
}

#[test]
fn bulk_work_is_routed_directly_unless_the_command_or_its_shell_says_otherwise() {
    let routing = |line: &str, shell: &Globals| match parse(&args(line), shell) {
        Ok(Parsed::Run(globals, _)) => globals.store.routing,
        _ => panic!("{line}"),
    };
    let (plain, forwarding) = (Globals::default(), run("--routing forwarder get k").0);
    assert_eq!(
        [routing("import f", &plain), routing("get k", &plain)],
        [Routing::Direct, Routing::Forwarder]
    );
    assert_eq!(routing("backup restore d --routing forwarder", &plain), Routing::Forwarder);
    assert_eq!(routing("import f", &forwarding), Routing::Forwarder);
}

#[test]
fn the_short_forms_are_commands() {
    assert_eq!([words("--put K --val V"), words("--get K")], ["--put: K", "--get: K"]);
    assert!(parsed("--put K").is_err());
    assert!(parsed("--put K --val V --get K").is_err());
    assert!(parsed("--put K --val V extra").is_err());
}

#[test]
fn a_keyspaces_quorums_are_not_those_of_the_request() {
    for line in ["keyspace create c --n 3 --r=2 -w 1", "keyspace set c --r=2 -w 1"] {
        let store = run(line).0.store;
        assert_eq!((store.r, store.w), (0, 0));
    }
}

#[test]
fn after_two_dashes_everything_is_taken_literally() {
    assert_eq!(words("put -- --r=1 -v"), "put: --r=1 -v");
}

#[test]
fn what_makes_no_sense_is_a_usage_error() {
    for line in [
        "frobnicate",
        "put k",
        "put k v --if-absent --if-version 1",
        "put k v --must-exist",
        "put incr -5",
        "incr -5 3",
        "incr k 1.5",
        "get k --local -r 2",
        "expire k 10",
        "lock job --",
        "lock job rm -- file",
        "lock job --wait 1s --no-wait -- true",
        "get",
        "keys a b",
        "del",
        "del k --prefix p",
        "del k --all",
        "del --prefix=",
        "del --prefix p --all",
        "del --prefix p --must-exist",
        "del a b --if-version 1",
        "completions csh",
        "mget",
        "status now",
        "get k --node 1",
        "get k -o xml",
        "get k -r x",
        "dev --nodes 2 --rep 3",
        "dev --nodes 0",
        "dev --cache-bytes much",
        "get k --cache-bytes 1G",
        "trace get",
        "trace put k",
        "keyspace drop c",
        "put k v --context zz",
        "put k v -r 2",
        "get k -w 2",
        "del k -r 2",
        "export f -w 2",
        "trace get k -w 2",
        "trace get k --context 00",
        "keyspace list --n 2",
        "put k v --ttl 0s",
        "put k v --ttl 10",
        "put k v --ttl soon",
        "get k --ttl 10s",
        "del k --ttl 10s",
        "export f --ttl 10s",
        "status --strict",
        "status --watch",
        "health now",
        "repair now",
        "repair --sector all",
        "repair --sector 65536",
        "hints --sector 1",
        "repair -k default",
        "owners k --strict",
        "status -r 1",
        "get k --manager non:sense",
        "get k --routing magic",
        "siblings",
        "siblings k --keep 1",
        "resolve k",
        "resolve k --keep 0",
        "resolve k --keep 1.2",
        "resolve k --keep 1 --latest",
        "resolve k v --latest",
        "resolve k --latest --ttl 1s",
        "cluster",
        "cluster grow",
        "cluster join",
        "cluster leave 0",
        "cluster replace 1 2 3",
        "cluster move 1 0",
        "cluster move 1 0 65536",
        "cluster weight 1 -1",
        "cluster plan now",
        "cluster plan --bytes-per-second 0",
        "cluster plan --bytes-per-second much",
        "cluster plan --apply",
        "cluster apply",
        "cluster apply --epoch latest",
        "cluster apply 7",
        "cluster join 4 --epoch 7",
        "cluster revert --watch",
        "query 1",
        "join 4",
        "--nonsense",
    ] {
        let failure = refusal(line);
        assert_eq!(failure.exit, super::super::exit::Exit::Usage, "{line}");
        assert!(!failure.text.is_empty(), "{line}");
    }
}

#[test]
fn a_slip_in_an_option_or_a_second_word_is_recognised() {
    for (line, said) in [
        ("get k --keyspce c", "no option '--keyspce'; did you mean '--keyspace'?\nTry 'gtstore help get'"),
        ("put k -file f", "no option '-file'; did you mean '--file'?"),
        ("dev --node 3", "--node is not an option of 'dev'; did you mean '--nodes'?"),
        ("keyspace craete c", "did you mean 'keyspace create'?"),
        ("get k -k", "-k needs a value"),
        ("put k two words", "put quotes around"),
    ] {
        let failure = refusal(line);
        assert!(failure.text.contains(said), "{line}: {failure}");
    }
}

#[test]
fn every_command_that_takes_a_key_takes_it_escaped() {
    for spec in commands::all().filter(|spec| spec.usage.split([' ', '.']).next() == Some("KEY")) {
        assert!(spec.options.iter().any(|option| option.long == "escaped"), "{}", spec.name);
    }
    assert_eq!(run(r"del --escaped a\xff\n").1.key, Some(Key::from(&b"a\xff\n"[..])));
    assert_eq!(run(r"del a\xff").1.key, Some(Key::from(r"a\xff")));
}

#[test]
fn how_long_and_who_counts_are_terms_of_the_request() {
    let terms = |line| {
        let store = run(line).0.store;
        (store.ttl_ms, store.strict)
    };
    assert_eq!(terms("put k v --ttl 1500ms --strict"), (Some(1500), true));
    assert_eq!(terms("import f --ttl 2h"), (Some(7_200_000), false));
    for line in ["get k --strict", "del k --strict", "trace get k --strict", "trace put k v --strict"] {
        assert_eq!(terms(line), (None, true), "{line}");
    }
}

#[test]
fn a_number_or_name_beyond_its_limits_is_refused_with_the_limit() {
    let long = format!("owners {}", "k".repeat(KEY_BYTES_MAX + 1));
    for (line, limit) in [
        ("get k -r 0", "-r takes 1 to 7 replicas"),
        ("get k --r 8", "-r takes 1 to 7 replicas"),
        ("put k v -w 0", "-w takes 1 to 7 replicas"),
        ("keyspace create c --w=many", "-w takes a number of copies"),
        ("get k --timeout-ms 0", "--timeout-ms takes 1 to 60000 milliseconds"),
        ("get k --timeout-ms 60001", "--timeout-ms takes 1 to 60000 milliseconds"),
        ("get k --timeout-ms -1", "--timeout-ms takes 1 to 60000 milliseconds"),
        ("get k --keyspace=", "1 to 64"),
        ("mirror --to standby --as=", "--as is empty"),
        (&long, "1 to 1024 bytes"),
    ] {
        let failure = refusal(line);
        assert_eq!(failure.exit, super::super::exit::Exit::Usage, "{line}");
        assert!(failure.text.contains(limit), "{line}: {failure}");
    }
    let negative = refusal("put neg -5");
    assert!(
        negative.text.contains("no option '-5'") && negative.text.contains("put -- KEY -5"),
        "{negative}"
    );
    let owners = parse(&["owners".to_owned(), String::new()], &Globals::default());
    assert!(owners.err().unwrap().text.contains("1 to 1024 bytes"));
    assert_eq!(run("get k -r 7 --timeout-ms 60000").0.store.timeout_ms, 60_000);
}

#[test]
fn a_small_dev_cluster_has_no_more_copies_than_nodes() {
    let rep = |line| {
        let Runs::Program(Program::Dev(options)) = run(line).1.runs else { panic!("{line}") };
        options.rep
    };
    assert_eq!((rep("dev"), rep("dev --nodes 1"), rep("dev --nodes 7 --rep 1")), (3, 1, 1));
}

#[test]
fn help_is_found_wherever_it_is_asked_for() {
    assert_eq!([about("help put"), about("put -h")], [Some("put".to_owned()), Some("put".to_owned())]);
    assert!(matches!(parsed(""), Ok(Parsed::Nothing)));
}

fn about(line: &str) -> Option<String> {
    let Ok(Parsed::Help(about)) = parsed(line) else { panic!("{line}") };
    about
}

#[test]
fn help_is_had_of_a_second_word_too() {
    assert_eq!(about("help cluster join").as_deref(), Some("cluster join"));
    assert_eq!(about("cluster join 4 --help").as_deref(), Some("cluster join"));
    assert_eq!((about("help"), about("--help")), (None, None));
}

#[test]
fn a_negative_increment_is_not_an_option() {
    assert_eq!([words("incr n -5 -k stock"), words("-k stock incr -- n -5")], ["incr: n -5"; 2]);
    assert_eq!(run("incr n -5 -k stock").0.store.keyspace, "stock");
}

#[test]
fn a_command_under_a_lock_is_said_to_go_after_the_dashes() {
    for command in ["ls", "ls -l", "ls --all", "sort -k", "grep -r x", "cp --ttl 1", "ls -l -- file"] {
        let failure = refusal(&format!("-k keys lock job {command}"));
        assert!(failure.text.contains("command to run go") && !failure.text.contains("put"), "{failure}");
    }
}

#[test]
fn a_command_under_a_lock_keeps_its_options() {
    let Runs::Program(Program::Lock(locked)) = run("lock job -- ls --help --r -- -k").1.runs else {
        panic!()
    };
    assert_eq!(locked.command, ["ls", "--help", "--r", "--", "-k"]);
}

/// The arguments of `gtstore` in a line of a `console` block, if it runs that program.
fn arguments_in(line: &str) -> Option<Vec<String>> {
    let command = &line[line.find("$ ")?..];
    let rest = command.split(" # ").next()?.split_once(" gtstore ")?.1;
    // In `docker run`, the first `gtstore` is the name of the image, and the command follows it.
    // For `helm`, it is the name of a release.
    if rest == "\\" || command.starts_with("$ helm ") {
        return None;
    }
    let rest = rest.strip_prefix("gtstore ").unwrap_or(rest);
    let words = crate::words::of_line(rest).unwrap();
    let args = words.iter().take_while(|word| !word.typed.starts_with(['|', '&', '<', '>']));
    Some(args.map(|word| word.text.trim_end_matches(')').to_owned()).collect())
}

#[test]
fn every_example_of_the_manual_parses() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let dirs = ["", "docs", "docs/reference", "docs/design", "bench", "tools/example"];
    let files =
        dirs.iter().flat_map(|dir| root.join(dir).read_dir().unwrap()).map(|file| file.unwrap().path());
    let mut count = 0;
    for page in files.filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
        for args in std::fs::read_to_string(&page).unwrap().lines().filter_map(arguments_in) {
            let failure = parse(&args, &Globals::default()).err();
            assert!(failure.is_none(), "{}: {args:?}: {failure:?}", page.display());
            count += 1;
        }
    }
    assert!(count > 30, "the examples are not where this test looks for them");
}
