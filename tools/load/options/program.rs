//! The options and help text of `gtstore-load`.

use super::NAME;
use getopts::Options;
use gtstore_server::args::Program;

/// The program's command line.
pub fn program() -> Program {
    let mut options = Options::new();
    options
        .optopt(
            "m",
            "manager",
            "the manager, or any node ($GTSTORE_MANAGER, else 127.0.0.1:7400); several are tried in turn",
            "HOST[:PORT][,...]",
        )
        .optopt("", "tls", "the directory of certificates, as for gtstore ($GTSTORE_TLS)", "DIR|off")
        .optopt("", "user", "log in with $GTSTORE_PASSWORD; a token goes in $GTSTORE_TOKEN", "NAME")
        .optopt("c", "conns", "connections (50)", "C")
        .optopt("p", "pipeline", "requests in flight on each connection (1)", "P")
        .optopt("", "ops", "stop after N operations", "N")
        .optopt("", "duration", "stop after this long (10)", "SECONDS");
    what_is_asked(&mut options);
    how_it_is_asked(&mut options);
    what_is_told(&mut options);
    Program {
        name: NAME,
        summary: "puts load on a GTStore cluster.\n\n\
                  Prints progress each second on stderr, and the result on stdout. Every answer is checked.\n\
                  Exits with 0 if all went well, 1 if there were errors, 2 for a wrong command line. Ctrl-C\n\
                  ends the load early.\n\n\
                  'gtstore-load compare A.json B.json [...]' sets results side by side that --json has saved.",
        examples: &[
            ("gtstore-load", "10 seconds of half gets, half puts over 50 connections"),
            (
                "gtstore-load --fill --workload b --value-bytes 1000 --verify",
                "YCSB's workload B with its size of values; then reads back all that was written",
            ),
            ("gtstore-load --conns 8 --pipeline 64 --routing direct --ratio 0.95", "a busy cache's mix"),
            (
                "gtstore-load --pipeline 8 --sweep 2000-20000 --html sweep.html",
                "how latency grows with the load, at ten rates, as a page with charts",
            ),
        ],
        options,
    }
}

fn what_is_asked(options: &mut Options) {
    options
        .optopt("", "ratio", "fraction of operations that are gets, 0 to 1; the others are puts (0.5)", "R")
        .optopt(
            "",
            "workload",
            "a mix of YCSB's instead, with its distribution of keys: 'a' half gets, half puts; 'b' 95 % gets; \
             'c' gets alone; 'd' 95 % gets, of the latest keys, and inserts; 'e' 95 % scans, and inserts; 'f' \
             half gets, half read-modify-writes. The store keeps no order of keys: a scan gets 1 to 100 keys \
             with numbers in a row, all at once",
            "LETTER",
        )
        .optopt(
            "",
            "txn-keys",
            "make each get and put a transaction of N keys with numbers in a row; needs a strong keyspace",
            "N",
        )
        .optopt("", "keys", "how many keys there are to choose from (100000)", "K")
        .optopt(
            "",
            "distribution",
            "which keys are chosen: 'uniform', 'zipfian' (0.99, scattered), 'latest', 'sequential' (uniform)",
            "NAME",
        )
        .optopt("", "key-prefix", "what stands before each key's number (load:)", "TEXT")
        .optopt("", "value-bytes", "size of each value, or smallest and largest, as 100-2KiB (100)", "SIZE")
        .optopt("", "ttl-ms", "TTL of each value that is written (none)", "MS")
        .optopt("k", "keyspace", "keyspace to read and write (default)", "NAME")
        .optopt("", "seed", "repeats a sequence of operations (random)", "S")
        .optflag("", "fill", "first put each key once")
        .optflag(
            "",
            "verify",
            "in the end read back every key written, and check that no acknowledged write is lost. While nodes \
             are away use --strict: it does not count hints",
        );
}

fn how_it_is_asked(options: &mut Options) {
    options
        .optopt(
            "",
            "rate",
            "operations a second in an open loop, with at most --conns times --pipeline in flight; \
             response time counts from the scheduled start, service time from the send (0: a closed \
             loop)",
            "N",
        )
        .optopt(
            "",
            "sweep",
            "one run at each of these rates, each as long as --duration or --ops says: a list, or ten from \
             LOW to HIGH",
            "RATE,...|LOW-HIGH",
        )
        .optopt(
            "",
            "routing",
            "'forwarder': connections are spread over the nodes, and each asks its own; 'direct': each \
             request goes to an owner of its key, --conns times --pipeline in flight in all (forwarder)",
            "HOW",
        )
        .optopt("r", "", "copies a get must agree with (the keyspace's)", "R")
        .optopt("w", "", "copies a put must be stored in (the keyspace's)", "W")
        .optflag("", "strict", "count only owners toward -r and -w, not fallbacks")
        .optopt("", "timeout-ms", "how long each request is waited for (2000)", "MS")
        .optflag(
            "",
            "no-retry",
            "count requests whose connection is lost as errors; else they are asked once more, elsewhere",
        );
}

fn what_is_told(options: &mut Options) {
    options
        .optopt("o", "output", "form of the result on stdout: 'table' or 'json'", "FORM")
        .optopt("", "json", "save the result as JSON", "FILE")
        .optopt("", "csv", "save it as CSV: a line for each run and kind of operation", "FILE")
        .optopt(
            "",
            "hdr",
            "save the percentiles as HdrHistogram's plotter reads them, in PREFIX-get.hgrm and so on",
            "PREFIX",
        )
        .optopt("", "html", "save a self-contained HTML page with charts", "FILE");
}
