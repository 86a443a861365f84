//! The prompt of the sharded store: `gtstore shell --words sharded`.

use super::{Dev, code, dev_script, run, text};
use std::collections::BTreeSet;
use tempfile::TempDir;

const GREETING: &str = "Type 'help' for a list of commands.\n";
const NO_KEY: &str = "Failed to Get value from server: key does not exist in the KVStore\n";
const PROMPTS: usize = 8;
const ROUNDS: usize = 4;

/// Each line that is typed, with its standard output and its standard error.
///
/// This is not a recording of the original. It was written from a description of that prompt, with the texts that
/// the client of Brown University's CS 300 project prints according to its public sources.
const SESSION: &[(&str, &str, &str)] = &[
    ("get user_13", "", NO_KEY),
    ("put user_13 Ann", "", ""),
    ("put user_14 Bob O'Neil", "", ""),
    ("put user_13 Ann Lee", "", ""),
    ("get user_14", "Got value: Bob O'Neil\n", ""),
    ("get all_users", "Got value: user_13,user_14,\n", ""),
    ("put post_59 hello user_13", "", ""),
    ("put post_1 it's -5 outside; #cold user_13", "", ""),
    ("put post_59 hello again user_13", "", ""),
    ("put post_2 user_13", "", ""),
    ("get user_13_posts", "Got value: post_59,post_1,\n", ""),
    ("append post_59 !", "", ""),
    ("append user_15 Cat", "", ""),
    ("append user_15 hy", "", ""),
    ("multiget post_59 post_1 user_15", "Got values: hello again! it's -5 outside; #cold Cathy \n", ""),
    (
        "multiget post_59 post_60",
        "",
        "Failed to MultiGet values on server: key(s) do not exist in the KVStore\n",
    ),
    ("multiput user_16 Dan colour red", "", ""),
    ("get all_users", "Got value: user_13,user_14,user_15,user_16,\n", ""),
    ("delete colour", "Got value: red\n", ""),
    ("delete colour", "", "Failed to Delete value on server: key does not exist in the KVStore\n"),
    ("put post_3 mine user_13", "", ""),
    ("put post_3 no, mine user_14", "", ""),
    ("delete post_59", "Got value: hello again!\n", ""),
    ("multiget user_13_posts user_14_posts", "Got values: post_1, post_3, \n", ""),
    ("gdprdelete user_13", "Success\n", ""),
    ("get user_13", "", NO_KEY),
    ("get post_1", "", NO_KEY),
    ("get user_13_posts", "", NO_KEY),
    ("gdprdelete user_13", "", "Failed to Delete value on server: key does not exist in the KVStore\n"),
    ("get post_3", "Got value: no, mine\n", ""),
    ("del user_14", "Got value: Bob O'Neil\n", ""),
    ("get post_3", "", NO_KEY),
    ("multiget all_users post_2", "Got values: user_15,user_16, user_13 \n", ""),
    ("", "", ""),
    ("frobnicate  a", "invalid command: frobnicate  a\ntype 'help' for a list of commands\n", ""),
    ("multiput a 1 b", "invalid command: multiput a 1 b\ntype 'help' for a list of commands\n", ""),
    ("join nowhere", "invalid command: join nowhere\ntype 'help' for a list of commands\n", ""),
];

impl Dev {
    /// Runs a script that must go without an error; its output after the greeting.
    #[track_caller]
    fn sharded(&self, script: &str) -> String {
        let output =
            run(self.manager(), &["shell", "--words", "sharded", "--timeout-ms", "20000"], script.as_bytes());
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        text(&output.stdout).strip_prefix(GREETING).unwrap().to_owned()
    }

    /// Runs several prompts at once, each with several rounds of lines. Every round has a number of its own.
    fn sharded_at_once(&self, round: impl Fn(usize) -> String) -> String {
        let script = |prompt| (prompt * ROUNDS..).take(ROUNDS).map(&round).collect::<String>();
        std::thread::scope(|scope| {
            let scripts = (0..PROMPTS).map(script);
            let prompts: Vec<_> = scripts.map(|script| scope.spawn(move || self.sharded(&script))).collect();
            prompts.into_iter().map(|prompt| prompt.join().unwrap()).collect()
        })
    }

    /// All keys and values of the prompt's keyspace.
    fn sharded_data(&self) -> Vec<String> {
        let exported = self.ok(&["-k", "sharded", "export", "-", "--format", "tsv"]);
        exported.lines().map(|line| line.replace('\t', " ")).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

#[test(story)]
fn a_session_on_a_fresh_cluster_is_answered_byte_for_byte() {
    let dev = Dev::start(3, 3, None);
    let script: String = SESSION.iter().map(|(typed, ..)| format!("{typed}\n")).collect();
    let output = run(dev.manager(), &["shell", "--words", "sharded"], script.as_bytes());
    assert_eq!(text(&output.stderr), SESSION.iter().map(|step| step.2).collect::<String>());
    assert_eq!(
        text(&output.stdout),
        GREETING.to_owned() + &SESSION.iter().map(|step| step.1).collect::<String>()
    );
    assert_eq!(code(&output), 0);
    let left = ["all_users user_15,user_16,", "post_2 user_13", "user_15 Cathy", "user_16 Dan"];
    assert_eq!(dev.sharded_data(), left);
}

#[test]
fn the_prompt_takes_only_a_strong_keyspace_and_fails_if_the_cluster_does() {
    let dev = Dev::strong();
    dev.ends("shell --words sharded -k default", 2, "\"default\" is eventual");
    dev.ends("shell --words sharded -k nowhere", 2, "\"nowhere\" does not exist");
    dev.ends("shell --words other", 2, "--words takes sharded");
    dev.ends("shell --words sharded -o json", 2, "do not go together");
    dev.ok(&["-k", "s", "txn", "--prepare", "put held 1"]);
    let output =
        run(dev.manager(), &["shell", "--words", "sharded", "-k", "s"], b"put held 2\nput free 3\nhelp\n");
    assert!(code(&output) == 6 && text(&output.stderr).contains("holds the key"), "{output:?}");
    assert!(text(&output.stdout).contains("\n- gdprdelete <user>: "), "{output:?}");
    assert_eq!(dev.in_strong("get free"), "3");
    assert!(!dev.ok(&["keyspace", "list"]).contains("sharded"));
}

#[test(busy)]
fn a_user_with_more_posts_than_a_transaction_holds_is_deleted_in_parts() {
    let dev = Dev::start(3, 3, None);
    let posts: String = (1..=200).map(|at| format!("put post_{at} text user_1\n")).collect();
    dev.sharded(&format!("multiput user_1 Ann user_2 Bob\nput post_0 stays user_2\n{posts}"));

    // An interrupted deletion leaves a user whose list names the remaining posts.
    dev.ok(&["-k", "sharded", "txn", "--prepare", "get post_200"]);
    let output = run(dev.manager(), &["shell", "--words", "sharded"], b"gdprdelete user_1\n");
    assert!(code(&output) == 6 && text(&output.stderr).contains("Repeat the command"), "{output:?}");
    let rest: String = (187..=200).map(|at| format!("post_{at},")).collect();
    assert_eq!(dev.sharded("multiget user_1 user_1_posts\n"), format!("Got values: Ann {rest} \n"));
    dev.ok(&["tx", "abort", &dev.ok(&["tx", "list", "-o", "plain"])[..32]]);

    assert_eq!(dev.sharded(&format!("{posts}gdprdelete user_1\n")), "Success\n");
    let left =
        ["all_users user_2,", "post_0 stays", "post_0_author user_2", "user_2 Bob", "user_2_posts post_0,"];
    assert_eq!(dev.sharded_data(), left);
}

#[test]
fn lists_that_were_written_directly_are_followed_too() {
    let dev = Dev::start(1, 1, None);
    let load = "put user_1 Ann\nput post_1 one\nput post_2 two user_2\nput other x\n\
                put all_users user_1,user_2\nput user_1_posts post_1,post_2,other\n";
    assert_eq!(dev.sharded(&format!("{load}gdprdelete user_1\n")), "Success\n");
    let left = ["all_users user_2,", "other x", "post_2 two", "post_2_author user_2", "user_2_posts post_2,"];
    assert_eq!(dev.sharded_data(), left);
}

#[test]
fn parallel_prompts_lose_no_append_and_no_entry_of_a_list() {
    let dev = Dev::start(3, 3, None);
    dev.sharded_at_once(|id| format!("append log {id},\nput user_{id} x\nput post_{id} x user_0\n"));
    for (key, prefix) in [("log", ""), ("all_users", "user_"), ("user_0_posts", "post_")] {
        let list = dev.ok(&["-k", "sharded", "get", key]);
        let id = |entry: &str| entry.strip_prefix(prefix).unwrap().parse().unwrap();
        let mut ids: Vec<usize> = list.trim_end().split_terminator(',').map(id).collect();
        ids.sort_unstable();
        assert_eq!(ids, Vec::from_iter(0..PROMPTS * ROUNDS), "{key}");
    }
}

#[test]
fn a_multiget_never_sees_a_part_of_a_multiput() {
    let keys: Vec<String> = (0..32).map(|at| format!("key{at}")).collect();
    let said = Dev::start(3, 3, None).sharded_at_once(|id| {
        let pairs: String = keys.iter().map(|key| format!(" {key} {id}")).collect();
        format!("multiput{pairs}\nmultiget {}\n", keys.join(" "))
    });
    assert_eq!(said.lines().count(), PROMPTS * ROUNDS);
    for line in said.lines() {
        let values: BTreeSet<&str> = line.strip_prefix("Got values: ").unwrap().split_whitespace().collect();
        assert_eq!(values.len(), 1, "{line}");
    }
}

#[test]
fn shards_have_moved_when_the_next_line_is_read() {
    let dev = Dev::start(3, 1, None);
    let [first, second, third] = [0, 1, 2].map(|at| dev.node_addr(at));
    let script = format!(
        "put user_1 Ann\njoin {first}\nmove {first} 0 1023\nquery\nmove {second} 0 9\nquery\n\
         leave {first} {second}\nquery\nget user_1\n"
    );
    let expected = format!(
        "Shard {{0, 1023}} on server {first}\n\
         Shard {{0, 9}} on server {second}\nShard {{10, 1023}} on server {first}\n\
         Shard {{0, 1023}} on server {third}\nGot value: Ann\n"
    );
    assert_eq!(dev.sharded(&script), expected);
    let output = run(dev.manager(), &["shell", "--words", "sharded"], format!("leave {third}\n").as_bytes());
    assert!(code(&output) == 6 && text(&output.stderr).contains("refused"), "{output:?}");
}

#[test]
fn dev_opens_that_prompt_with_its_own_words_about_processes() {
    let dir = TempDir::new().unwrap();
    let script = "put post_1 hello user_1\nrestart 1\nget user_1_posts\n";
    let output = dev_script(dir.path(), &["--nodes", "1", "--words", "sharded"], script);
    let said = text(&output.stdout);
    assert!(code(&output) == 0 && said.contains("node 1 is there again\nGot value: post_1,\n"), "{output:?}");
}
