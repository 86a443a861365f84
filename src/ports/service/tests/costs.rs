//! A small command costs little, whatever the size of its value or its database. These tests count bytes.

use super::stage::{REDIS_PORT, Stage};
use gtstore_node::Options;
use gtstore_node::testing::options;
use gtstore_protocol::ring::{Edit, KeyspaceLimits, Level, Reads, WhenFull};
use gtstore_protocol::types::{KeyspaceId, SectorId};
use gtstore_protocol::wire::peer::Motion;
use std::ops::Range;

const DATABASE: KeyspaceId = KeyspaceId::FIRST_STRONG;
const SECTORS: u16 = 4;

fn stage(level: Level) -> Stage {
    // Compaction would add to the bytes that are counted.
    let options = Options { garbage_bytes: 1 << 30, segment_bytes: 16 << 20, ..options("") };
    Stage::with(3, options, |table| {
        table.level = level;
        table.sectors = vec![table.sectors[0].clone(); SECTORS.into()];
    })
}

/// Runs a command at node 3, which no test disturbs.
fn run(stage: &mut Stage, command: &str) -> String {
    let client = stage.redis(3, REDIS_PORT);
    stage.send_words(client, &Vec::from_iter(command.split(' ')));
    stage.next(client)
}

/// Runs a command with the words that `words` makes of each number.
fn run_with(stage: &mut Stage, command: &str, numbers: Range<usize>, words: fn(usize) -> String) -> String {
    run(stage, &numbers.fold(command.to_owned(), |line, number| line + " " + &words(number)))
}

fn add_keys(stage: &mut Stage, numbers: Range<usize>) {
    assert_eq!(run_with(stage, "MSET", numbers, |number| format!("key:{number} v")), "+OK");
}

/// The end of node 2's log, once the writes so far have arrived.
fn logged(stage: &mut Stage) -> u64 {
    stage.pass(30);
    stage.cluster.node(2).engine().written_position()
}

/// The bytes that node 2 logs for a command.
fn written(stage: &mut Stage, command: &str) -> u64 {
    let before = logged(stage);
    run(stage, command);
    logged(stage) - before
}

/// The bytes of the database in node 3's copy, and the part of them that is in pages.
fn used(stage: &Stage) -> (u64, u64) {
    let weight =
        stage.cluster.node(3).engine().weight_of(DATABASE, &Vec::from_iter((0..SECTORS).map(SectorId)));
    (weight.bytes, weight.page_bytes)
}

/// The bytes that node 2 logs for each of some clients, which each run a command on its own key at once. Asserts their
/// reply.
fn written_by(stage: &mut Stage, clients: usize, command: &str, reply: &str) -> u64 {
    let before = logged(stage);
    let clients = Vec::from_iter((0..clients).map(|_| stage.redis(3, REDIS_PORT)));
    for (number, &client) in clients.iter().enumerate() {
        stage.send(client, &command.replace("KEY", &format!("session:{number}")));
    }
    assert!(clients.iter().all(|&client| stage.next(client) == reply), "{command}");
    (logged(stage) - before) / clients.len() as u64
}

/// A command that is alone in its batch also bears the whole cost of the frame and the receipt.
#[test]
fn a_repeated_renewal_writes_at_most_600_bytes_or_950_in_a_batch_of_its_own() {
    let mut stage = stage(Level::NEWEST);
    // A head has the most padding if its string's length is about 45 above a multiple of 256.
    for length in [100, 257, 301, 1024, 50_000, 600_000] {
        let value = "v".repeat(length);
        (0..4).for_each(|number| _ = run(&mut stage, &format!("SET session:{number} {value} EX 900")));
        written_by(&mut stage, 4, "EXPIRE KEY 901", ":1");
        for (clients, bytes_max) in [(4, 600), (1, 950)] {
            let expire = written_by(&mut stage, clients, "EXPIRE KEY 1000", ":1");
            let getex = written_by(&mut stage, clients, "GETEX KEY EXAT 4000000000", &value);
            println!("{clients} clients, {length} bytes: EXPIRE writes {expire}, and GETEX {getex}");
            assert!(expire.max(getex) <= bytes_max);
        }
        assert_eq!(run(&mut stage, "EXPIRETIME session:3"), ":4000000000");
    }
}

#[test]
fn a_string_stays_flat_at_its_first_ttl_and_before_an_upgrade_is_finished() {
    for (level, renewals) in [(Level::NEWEST, 1), (Level::ELEVEN, 3)] {
        let mut stage = stage(level);
        run(&mut stage, &format!("SET session {}", "v".repeat(9000)));
        (0..renewals).for_each(|_| assert_eq!(run(&mut stage, "EXPIRE session 900"), ":1"));
        stage.pass(30);
        assert_eq!(used(&stage).1, 0);
    }
}

#[test]
fn a_pfadd_to_a_dense_sketch_writes_at_most_1600_bytes_and_counts_as_a_flat_one_does() {
    let [(paged, count), (flat, flat_count)] = [Level::NEWEST, Level::ELEVEN].map(|level| {
        let mut stage = stage(level);
        run_with(&mut stage, "PFADD visitors", 0..2000, |number| number.to_string());
        let each = (0..10).map(|at| written(&mut stage, &format!("PFADD visitors new:{at}"))).max();
        assert_eq!(used(&stage).1 > 0, level == Level::NEWEST);
        (each.unwrap(), run(&mut stage, "PFCOUNT visitors"))
    });
    assert!(paged <= 1600 && flat > 12_000, "{paged} and {flat}");
    assert_eq!(count, flat_count);
}

#[test]
fn a_cache_of_renewed_sessions_keeps_its_bound_and_most_of_its_keys() {
    let (mut stage, bytes_max) = (stage(Level::NEWEST), 200_000);
    let limits = KeyspaceLimits { bytes_max, when_full: WhenFull::Evict, ..KeyspaceLimits::DEFAULT };
    stage.cluster.change_table(|table| table.edit_keyspace(DATABASE, &Edit::Limit(limits)).unwrap());
    for number in 0..150 {
        assert_eq!(run(&mut stage, &format!("SET {number} {} EX 900", "v".repeat(4000))), "+OK");
        assert_eq!(run(&mut stage, &format!("EXPIRE {number} 901")), ":1");
        stage.pass(20);
    }
    stage.pass(3000);
    let (keys, (bytes, page_bytes)) = (run(&mut stage, "DBSIZE")[1..].parse::<u64>().unwrap(), used(&stage));
    assert!(keys >= 35 && bytes <= bytes_max && page_bytes > bytes / 2, "{keys} keys in {bytes} bytes");
}

#[test]
fn dbsize_lists_no_keys_and_is_exact_as_keys_expire_and_after_a_failover() {
    let mut stage = stage(Level::NEWEST);
    add_keys(&mut stage, 0..2000);
    run_with(&mut stage, "HSET hash", 0..500, |number| format!("{number} v"));
    assert_eq!(run(&mut stage, "DEL key:0 key:1"), ":2");
    let start_ms = stage.cluster.now().wall.0 + 1000;
    for number in 0..40 {
        run(&mut stage, &format!("SET brief:{number} v PXAT {}", start_ms + 100 * number));
    }
    stage.pass(start_ms + 50 - stage.cluster.now().wall.0);
    for expired in 1..=40 {
        assert_eq!(run(&mut stage, "DBSIZE"), format!(":{}", 2039 - expired));
        stage.pass(start_ms + 50 + 100 * expired - stage.cluster.now().wall.0);
    }
    assert_eq!(stage.cluster.listed_bytes, 0);

    // The next leader has missed some writes, so it has those sectors listed until its copies are repaired.
    stage.cluster.connect(&[1, 3]);
    add_keys(&mut stage, 2000..2002);
    stage.cluster.repairs = false;
    stage.cluster.kill(1);
    stage.cluster.connect(&[2, 3]);
    assert_eq!(run(&mut stage, "DEL key:2"), ":1");
    stage.cluster.repairs = true;
    assert_eq!(run(&mut stage, "DBSIZE"), ":2000");
    stage.pass(15_000);
    let listed_bytes = stage.cluster.listed_bytes;
    assert_eq!(run(&mut stage, "DBSIZE"), ":2000");
    assert_eq!(stage.cluster.listed_bytes, listed_bytes);
}

#[test]
fn dbsize_lists_only_the_sectors_that_a_leader_cannot_count() {
    let mut stage = stage(Level::NEWEST);
    add_keys(&mut stage, 0..40);
    stage.cluster.repairs = false;
    stage.cluster.connect(&[1, 3]);
    add_keys(&mut stage, 40..41);
    stage.cluster.kill(1);
    stage.cluster.connect(&[2, 3]);
    assert_eq!(run(&mut stage, "DBSIZE"), ":41");
    assert!(stage.cluster.listed_bytes > 0);
}

#[test]
fn dbsize_waits_for_a_write_that_is_undecided() {
    let mut stage = stage(Level::NEWEST);
    add_keys(&mut stage, 0..5);
    stage.cluster.strips = |motion, _| matches!(motion, Motion::Accept(_));
    let [writer, counter] = [1, 1].map(|node| stage.redis(node, REDIS_PORT));
    for (client, command) in [(writer, "SET new v"), (counter, "DBSIZE")] {
        stage.send(client, command);
        stage.pass(20);
        assert_eq!(stage.heard(client), "");
    }
    stage.cluster.strips = |_, _| false;
    assert_eq!([writer, counter].map(|client| stage.next(client)), ["+OK", ":6"]);
}

#[test]
fn a_key_that_does_not_match_a_pattern_stays_at_its_owners() {
    for (level, bytes) in [(Level::NEWEST, 0..3000), (Level::ELEVEN, 60_000..usize::MAX)] {
        let mut stage = stage(level);
        add_keys(&mut stage, 0..3000);
        run(&mut stage, "SET  v");
        assert_eq!(run(&mut stage, "KEYS *:2999"), "*1 key:2999");
        assert!(bytes.contains(&stage.cluster.listed_bytes), "{} bytes", stage.cluster.listed_bytes);
        assert_eq!(run(&mut stage, "KEYS key:7"), "*1 key:7");
        assert_eq!(run(&mut stage, "KEYS *empty"), "*0");
        assert_eq!(run(&mut stage, "DBSIZE"), ":3001");
    }
}

/// A database of 64 sectors that is kept together, and has the keys `key:0` to `key:99`.
fn together(level: Level) -> Stage {
    let mut stage = Stage::with(3, options(""), |table| {
        table.level = level;
        table.sectors = vec![table.sectors[0].clone(); 64];
        table.homes.now.insert(DATABASE, SectorId(0));
    });
    add_keys(&mut stage, 0..100);
    stage.pass(3000);
    stage
}

/// The keys of a whole SCAN, sorted.
fn scan(stage: &mut Stage) -> Vec<String> {
    let (mut cursor, mut keys) = ("0".to_owned(), Vec::new());
    loop {
        let reply = run(stage, &format!("SCAN {cursor} COUNT 7"));
        let words = Vec::from_iter(reply.split_whitespace().map(str::to_owned));
        keys.extend_from_slice(&words[3..]);
        cursor.clone_from(&words[1]);
        if cursor == "0" {
            keys.sort();
            return keys;
        }
    }
}

#[test]
fn only_the_leader_lists_a_database_that_is_kept_together_once_the_upgrade_is_finished() {
    let [new, old] = [Level::NEWEST, Level::ELEVEN].map(|level| {
        let mut stage = together(level);
        assert_eq!(run(&mut stage, "KEYS *:99"), "*1 key:99");
        assert!(run(&mut stage, "KEYS key:1?").starts_with("*10 "));
        assert!(run(&mut stage, "RANDOMKEY").starts_with("key:"));
        let keys = scan(&mut stage);
        assert_eq!(stage.cluster.listed_bytes == 0, level == Level::NEWEST);
        keys
    });
    assert_eq!((new.len(), new), (100, old));
}

#[test]
fn the_owners_list_the_sectors_in_which_a_new_leader_has_missed_writes() {
    let mut stage = together(Level::NEWEST);
    stage.cluster.connect(&[1, 3]);
    add_keys(&mut stage, 100..103);
    stage.cluster.repairs = false;
    // Node 3 merges the frame meanwhile, so the next leader does not find it.
    stage.pass(100);
    stage.cluster.kill(1);
    stage.cluster.connect(&[2, 3]);
    stage.pass(3000);
    assert_eq!(scan(&mut stage).len(), 103);
    assert!(stage.cluster.listed_bytes > 0);

    // They cannot list one instant, so KEYS must wait for the repair.
    let refusal = run(&mut stage, "KEYS *");
    assert!(refusal.starts_with("-TRYAGAIN") || refusal.starts_with("-CLUSTERDOWN"), "{refusal}");
    stage.cluster.repairs = true;
    stage.pass(15_000);
    assert!(run(&mut stage, "KEYS *").starts_with("*103 "));
}

#[test]
fn a_script_gets_no_count_from_a_lease() {
    for reads in [Reads::Confirmed, Reads::Leased] {
        let mut stage = together(Level::TWELVE);
        stage.cluster.change_table(|table| drop(table.edit_keyspace(DATABASE, &Edit::Reads(reads))));
        assert_eq!(run(&mut stage, "EVAL return(redis.call('dbsize')) 0"), ":100");
        assert_eq!(stage.cluster.listed_bytes > 0, reads == Reads::Leased);
    }
}
