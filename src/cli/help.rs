//! `gtstore help`, assembled from the table of commands. The formats and exit codes documented here are stable.

use super::commands::{self, CLUSTER_HELP, COMMANDS};
use super::exit::Failure;

/// Columns for a command's synopsis in the overview. A longer one gets a line of its own.
const SYNOPSIS_COLUMNS: usize = 28;

const HEAD: &str = "\
gtstore - a distributed, replicated key-value store

Usage: gtstore [OPTIONS] COMMAND [ARGUMENTS]
       gtstore help [COMMAND]
";

const TAIL: &str = "
Options, before or after the command
  -m, --manager HOST:PORT[,...]  managers or storage nodes to begin with, several if
                      you like; or the environment's GTSTORE_MANAGER; else 127.0.0.1:7400.
                      A storage node answers too, so that all but 'keyspace create' and
                      'cluster' (its 'transfers' apart) works while the manager is down.
  -k, --keyspace NAME the keyspace of the keys; 'default' if not given. For commands about
                      keys; the others are of the whole cluster
  -o, --output FORMAT table (for people), json or plain (stable, see below)
  -r R, -w W          replicas that must answer a read, or acknowledge a write,
                      instead of the keyspace's numbers; for commands that read, or write
  --strict            count owners alone toward R and W; usually, a fallback counts in
                      place of an unreachable owner
  --ttl SPAN          for commands that write a value: it is missing to readers after
                      this time: 1500ms, 10s, 5m, 2h or 1d
  --context HEX       for put, del and trace put: this replaces what was read with that
                      context; what came between is kept beside it. For resolve: see there
  --timeout-ms MS     the timeout of each request, 1 to 60000; 2000 if not given.
                      Below about 10, requests can time out on a busy machine
  --routing MODE      forwarder (one contact node relays), direct (ask an owner),
                      fastest (ask the owner that lately answered soonest)
  -h, --help   -V, --version   -- (what follows is no option)

Output that programs may rely on
  -o json   one JSON value per line. Keys and values that are not UTF-8 stand as
            \"key_base64\" and \"value_base64\". get: found, key, values[value, dot,
            wall_ms, expires_ms], coordinator, answered, fallbacks, needed, replicas, context.
            put, del: result, key, coordinator, answered, fallbacks, needed, replicas,
            context. ('fallbacks' of those that answered stood in for owners.) In a strong
            keyspace also version, as a string.
  -o plain  tab-separated, no headings. get: the value's bytes and a newline, each
            value on its own line. mget: key, value (with \\\\ \\t \\n \\r \\xNN). put, del:
            OK, coordinator, context. status: state, node, address, zone, sectors,
            first in, keys, bytes, working on, epoch, starts, damaged sectors, health,
            bytes of hints kept, disk (ok, low, full), copies to repair, requests refused.
            In a strong keyspace a write adds the version.
            Columns are only ever added at the end.
  Results go to standard output, everything else to standard error.

Exit codes
  0 done                    4 too few nodes reached or in time; nothing applied
  1 another error           5 a write or change of unknown outcome: look before repeating
  2 usage                   6 conflict or unmet condition; not applied (but see 'help resolve')
  3 no such key             7 'health' found a problem
                            141 the reader closed the output (as with SIGPIPE)
";

fn overview() -> String {
    let mut text = HEAD.to_owned();
    for (heading, specs) in COMMANDS {
        text += &format!("\n{heading}\n");
        for spec in specs {
            let mut synopsis = spec.synopsis();
            if synopsis.len() > SYNOPSIS_COLUMNS {
                text += &format!("  {synopsis}\n");
                synopsis.clear();
            }
            text += &format!("  {synopsis:SYNOPSIS_COLUMNS$}  {}\n", spec.summary);
        }
    }
    text + TAIL
}

/// Help about one command, or about all.
///
/// # Errors
/// There is no such command.
pub(crate) fn text(about: Option<&str>) -> Result<String, Failure> {
    // `help help` shows the overview.
    let Some(about) = about.filter(|about| *about != "help") else { return Ok(overview()) };
    let first = about.split(' ').next().unwrap_or(about);
    let named = |name: &str| {
        commands::all().find(|spec| spec.name == name || spec.first_word() == name).map(|spec| spec.help)
    };
    let found = |name: &str| if name == "cluster" { Some(CLUSTER_HELP) } else { named(name) };
    let text = found(about).or_else(|| found(first)).or_else(|| found(&format!("cluster {first}")));
    text.map(str::to_owned).ok_or_else(|| Failure::usage(format!("there is no command '{first}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_help_and_is_in_the_overview() {
        let subcommands = commands::all().map(|spec| spec.name).filter(|name| name.starts_with("cluster "));
        for name in subcommands.chain(commands::first_words()) {
            assert!(overview().contains(&format!("  {name} ")), "{name}");
            assert!(text(Some(name)).unwrap().starts_with(&format!("gtstore {name}")), "{name}");
        }
        assert_eq!(text(Some("help")).unwrap(), overview());
        assert_eq!(text(Some("leave")).unwrap(), text(Some("cluster leave")).unwrap(), "as the shell has it");
        assert_eq!(text(Some("get k")).unwrap(), text(Some("get")).unwrap());
        assert!(text(Some("frobnicate")).is_err());
    }

    #[test]
    fn help_fits_a_terminal() {
        for text in commands::all().map(|spec| spec.help).chain([CLUSTER_HELP, &overview()]) {
            for line in text.lines() {
                assert!(line.chars().count() <= 96, "{line}");
            }
        }
    }
}
