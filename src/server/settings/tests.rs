//! Tests of the precedence of the sources of settings, of errors in the file, of reloads, and of the manual's tables.

use super::ports::best_to_listen_on;
use super::reload::reload;
use super::row::{Kind, Place, Usual};
use super::*;
use gtstore_access::certs::Invitation;
use gtstore_protocol::certificate::Fingerprint;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use tempfile::TempDir;

/// The values of a server with these arguments, separated by spaces, and these variables.
pub(crate) fn values(server: Server, args: &str, variables: &[(&str, &str)]) -> Result<Values, String> {
    let args: Vec<String> = args.split_terminator(' ').map(str::to_owned).collect();
    let variable = |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
    Values::read(server, &server.parse(&args).unwrap(), variable)
}

/// A file of settings that only its owner reads.
struct File(TempDir);

impl File {
    fn new(text: &str) -> Self {
        let file = Self(tempfile::tempdir().unwrap());
        file.write(text);
        std::fs::set_permissions(file.path(), PermissionsExt::from_mode(0o600)).unwrap();
        file
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("node.toml")
    }

    fn write(&self, text: &str) {
        std::fs::write(self.path(), text).unwrap();
    }

    fn values(&self, args: &str, variables: &[(&str, &str)]) -> Result<Values, String> {
        values(Server::Node, &format!("--config {} {args}", self.path().display()), variables)
    }
}

/// A mock node that rejects one combination of settings.
struct Strict;

impl Configured for Strict {
    const SERVER: Server = Server::Node;

    fn of(values: &Values) -> Result<Self, String> {
        let clashes = values.flag(&table::MANUAL) && values.flag(&table::LEAVE_ON_STOP);
        if clashes { Err("they clash".to_owned()) } else { Ok(Self) }
    }

    fn derived(&self) -> Vec<(&'static Setting, String)> {
        Vec::new()
    }
}

fn invitation() -> String {
    Invitation::new(true, Fingerprint::default(), vec!["db1:7400".to_owned()], [7; 32])
        .text()
        .expose()
        .to_owned()
}

#[test]
fn a_flag_beats_the_environment_and_that_beats_the_file() {
    let file = File::new("weight = 1\nmanager = ['a', 'b:2']\nmanual = true\ndata-dir = 'data'");
    let weight = |args, variables| file.values(args, variables).unwrap().number::<u16>(&table::WEIGHT);
    assert_eq!(weight("", &[]), Some(1));
    assert_eq!(weight("", &[("GTSTORE_NODE_WEIGHT", "2")]), Some(2));
    assert_eq!(weight("--weight 3", &[("GTSTORE_NODE_WEIGHT", "2")]), Some(3));
    assert_eq!(weight("", &[("GTSTORE_NODE_WEIGHT", ""), ("GTSTORE_MANAGER_WEIGHT", "2")]), Some(1));

    let managers = |variables| file.values("", variables).unwrap().list(&table::MANAGER);
    assert_eq!(managers(&[]), ["a:7400", "b:2"]);
    assert_eq!(managers(&[("GTSTORE_MANAGER", "c")]), ["c:7400"]);
    assert_eq!(managers(&[("GTSTORE_MANAGER", "c"), ("GTSTORE_NODE_MANAGER", "d")]), ["d:7400"]);

    let values = file.values("", &[("GTSTORE_NODE_MANUAL", "false")]).unwrap();
    assert!(!values.flag(&table::MANUAL));
    assert_eq!(values.path(&table::DATA_DIR), Some(file.0.path().join("data")));
}

#[test]
fn seconds_are_a_number_or_a_span() {
    let reap_ms = |text: &str| {
        File::new(&format!("reap-after = {text}")).values("", &[]).map(|values| values.ms(&table::REAP_AFTER))
    };
    for text in ["90", "'90'", "'90s'", "'1m30s'", "'1.5m'"] {
        assert_eq!(reap_ms(text), Ok(Some(90_000)), "{text}");
    }
    assert_eq!(reap_ms("'0s'"), Ok(Some(0)));
    assert!(reap_ms("'1500ms'").unwrap_err().contains("whole number of seconds"));
    assert!(values(Server::Manager, "--evict-after 5s", &[]).unwrap_err().contains("10 or more, not 5s"));
}

#[test]
fn an_error_names_its_source() {
    let why = values(Server::Manager, "", &[("GTSTORE_MANAGER_REP", "8")]).unwrap_err();
    assert_eq!(why, "the environment's GTSTORE_MANAGER_REP: it is 1 to 7, not 8");
    for (text, said) in [
        ("zone = 'a'\nweight = 0", "line 2: weight: it is 1 to 65535, not 0"),
        ("weight = -1", "line 1: weight"),
        ("weight = 1.5", "a whole number"),
        ("manual = 2", "true or false"),
        ("zone = 7", "in quotes"),
        ("manager = [1]", "in quotes"),
        ("data_dir = 'd'", "did you mean data-dir?"),
        ("[storage]\nweight = 1", "no [sections]"),
        ("rep = 3", "a setting of gtstore-manager"),
        ("check = 'd'", "cannot stand in a file"),
        ("config = 'other.toml'", "cannot stand in a file"),
        ("weight = 1\nweight = 2", "line 2"),
        ("\nhost = db1", "line 2"),
    ] {
        let why = File::new(text).values("--weight 5", &[]).unwrap_err();
        assert!(why.contains("node.toml") && why.contains(said), "{text}: {why}");
    }
}

#[test]
fn an_invitation_is_neither_printed_nor_taken_from_a_file_that_everybody_reads() {
    let (secret, file) = (invitation(), File::new(&format!("invitation = '{}'", invitation())));
    let part = &secret[20..40];
    let printed = file.values("", &[]).unwrap().to_toml(&[]);
    assert!(printed.contains("# invitation = (not shown)") && !printed.contains(part), "{printed}");
    std::fs::set_permissions(file.path(), PermissionsExt::from_mode(0o644)).unwrap();
    assert!(file.values("", &[]).unwrap_err().contains("chmod o-r"));
    for text in [format!("invitation = {secret}"), format!("invitation = '{secret}x'")] {
        assert!(!File::new(&text).values("", &[]).unwrap_err().contains(part));
    }
}

#[test]
fn the_printed_settings_read_back_as_the_same_values() {
    let args = "--host ::1 --zone a\"b\\ --hint-bytes 1536K --manual --http off --manager a,b --weight 7";
    let first = values(Server::Node, args, &[("GTSTORE_NODE_REDIS", "localhost")]).unwrap();
    let second = File::new(&first.to_toml(&[])).values("", &[]).unwrap();
    for setting in Server::Node.settings().filter(|setting| setting.is_in_file()) {
        assert_eq!(first.value(setting), second.value(setting), "{}", setting.name);
    }
}

#[test]
fn a_printed_path_means_the_same_in_a_file_of_another_directory() {
    let printed = values(Server::Node, "--data-dir d", &[]).unwrap().to_toml(&[]);
    let read = File::new(&printed).values("", &[]).unwrap();
    assert_eq!(read.path(&table::DATA_DIR), Some(std::env::current_dir().unwrap().join("d")));
}

#[test]
fn a_reload_takes_all_that_can_change_or_nothing() {
    let file = File::new("hint-bytes = 1\ntransfer-bytes-per-second = 1\nmanual = true");
    let mut running = file.values("--log-level warn", &[]).unwrap();
    for bad in [
        "hint-bytes = 2\nwieght = 1",
        "hint-bytes = 2\nweight = 0",
        "hint-bytes = 2\nmanual = true\nleave-on-stop = true",
        // A restart would accept this file. A reload must not, because the running node still has `manual`, which
        // conflicts with `leave-on-stop`.
        "hint-bytes = 2\nleave-on-stop = true",
    ] {
        file.write(bad);
        assert!(reload::<Strict>(&mut running).is_err(), "{bad}");
        assert_eq!(running.number(&table::HINT_BYTES), Some(1u64), "{bad}");
    }
    file.write("hint-bytes = '2MiB'\nzone = 'b'\nlog-level = 'debug'\nweight = 100");
    let done = reload::<Strict>(&mut running).unwrap();
    assert_eq!(done.changed, ["transfer-bytes-per-second is now \"0\"", "hint-bytes is now \"2MiB\""]);
    assert_eq!(done.waiting, ["zone", "manual"]);
    assert!(running.flag(&table::MANUAL) && running.is(&table::LOG_LEVEL, "warn"));
    assert_eq!(reload::<Strict>(&mut running).unwrap().waiting, ["zone", "manual"], "they still wait");
}

#[test]
fn localhost_is_listened_on_at_its_ipv4_address() {
    let localhost = ["[::1]:1", "127.0.0.1:1"].map(|addr| addr.parse::<SocketAddr>().unwrap());
    assert_eq!(best_to_listen_on(localhost.into_iter()), Some(localhost[1]));
}

#[test]
fn every_default_is_within_its_range() {
    for setting in
        table::ALL.iter().filter(|setting| matches!(setting.usual, Usual::Number(_) | Usual::Word(_)))
    {
        let text = setting.usual_text(Server::Node).unwrap();
        assert_eq!(setting.kind.parse(&text).ok(), setting.usual_value(), "{}", setting.name);
    }
}

/// The manual's table of the settings that only this server has, or both.
fn manual_table(only: Option<Server>) -> String {
    let mut text = "| Setting | Meaning | Default | Reloads |\n|---|---|---|---|\n".to_owned();
    for setting in table::ALL.iter().filter(|setting| setting.only == only) {
        let dashes = if setting.place == Place::NoFlag { "" } else { "--" };
        let hint = setting.kind.hint().filter(|_| !matches!(setting.kind, Kind::Secret(_)));
        let hint = hint.map(|hint| format!(" {}", hint.replace('|', "\\|"))).unwrap_or_default();
        let notes = [
            Some(setting.help.replace("PREFIX_", Server::Node.prefix())),
            setting.kind.range().map(|range| format!("Range: {range}")),
            setting.alias.map(|name| format!("Also `${name}`")),
            (setting.place == Place::FlagOnly).then(|| "Only a flag".to_owned()),
            (setting.place == Place::NoFlag).then(|| "No flag, since it is a secret".to_owned()),
            setting.is_hidden.then(|| "Not in `--help`".to_owned()),
        ];
        let usual = match setting.usual {
            Usual::Told(manager, node) if manager != node => format!("manager: {manager}. Node: {node}"),
            Usual::Told(how, _) => how.to_owned(),
            _ => setting.usual_text(Server::Node).unwrap_or_default(),
        };
        let (meaning, reloads) = (notes.into_iter().flatten().collect::<Vec<_>>(), setting.reloads);
        let cells = [meaning.join(". "), usual, if reloads { "yes" } else { "" }.to_owned()].join(" | ");
        text += &format!("| `{dashes}{}{hint}` | {cells} |\n", setting.name);
    }
    text
}

#[test]
fn the_manual_has_the_table() {
    const HEADING: &str = "## Both servers\n";
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/settings.md");
    let page = std::fs::read_to_string(path).unwrap();
    let [both, manager, node, serve] =
        [None, Some(Server::Manager), Some(Server::Node), Some(Server::Serve)].map(manual_table);
    let head = page.split_once(HEADING).unwrap().0;
    let expected = format!(
        "{head}{HEADING}\n{both}\n## Manager\n\n{manager}\n## Storage node\n\n{node}\n\
         ## Only `gtstore serve`\n\n{serve}"
    );
    if std::env::var_os("GTSTORE_BLESS").is_some() {
        std::fs::write(path, &expected).unwrap();
    } else {
        assert!(page == expected, "run GTSTORE_BLESS=1 cargo test -p gtstore-server settings");
    }
}

#[test]
fn an_empty_variable_chooses_neither_a_directory_nor_a_cluster() {
    for (server, name) in [
        (Server::Node, "GTSTORE_NODE_DATA_DIR"),
        (Server::Node, "GTSTORE_MANAGER"),
        (Server::Manager, "GTSTORE_MANAGER_MANAGERS"),
        (Server::Serve, "GTSTORE_SERVE_PEERS"),
    ] {
        assert!(values(server, "", &[(name, "")]).unwrap_err().contains(&format!("{name} is empty")));
    }
}
