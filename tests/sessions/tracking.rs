//! Client tracking, with the answers to its polls in the test's hand.

use crate::stage::{ONE, Stage, TWO};
use gtstore_ports::limits::{REDIS_CORK_MS, REDIS_SUBSCRIBER_BYTES_MAX};
use gtstore_ports::redis::session::ConnAction;
use gtstore_protocol::types::Incarnation;
use gtstore_protocol::wire::peer::{Bookmark, Names, Since};
use gtstore_values::reply::Fate;

const K: &str = ">2 $10 invalidate *1 $1 k";
const EVERYTHING: &str = ">2 $10 invalidate _";

fn page(keys: &[&'static str]) -> Names {
    let next = Since::Bookmark(Bookmark { life: Incarnation(1), number: 1, log: 1 });
    Names::Page { keys: keys.iter().map(|&key| key.into()).collect(), next, has_more: false }
}

/// The first connection tracks with these words, and database 0 is polled.
fn tracking(words: &str) -> Stage {
    let mut stage = Stage::new();
    stage.create_database();
    stage.send(ONE, format!("HELLO 3\nCLIENT TRACKING {words}\nGET first\n"));
    assert!(stage.jobs.is_empty(), "the first read waits for the polls");
    stage.answer_polls(&page(&[]));
    stage.pass_ms(1);
    assert!(stage.ask(ONE, "").ends_with("+OK _"));
    stage
}

#[test]
fn an_invalidation_that_overtakes_a_reply_is_repeated_behind_the_whole_of_it() {
    // Neither read asks for the key's version, so a report invalidates it at once.
    for (first, read, before, reply) in [
        ("MGET k other", "MGET k other\n", "", "*2 _ _"),
        ("PING", "MULTI\nSET k 1\nGET k\nSELECT 0\nEXEC\n", "+OK +QUEUED +QUEUED +QUEUED", "*3 +OK $1 1 +OK"),
    ] {
        let mut stage = tracking("ON");
        stage.ask(ONE, first);
        stage.pass_ms(1000);
        stage.send(ONE, read);
        assert_eq!(stage.heard(ONE), before);
        stage.answer_polls(&page(&["k"]));
        assert_eq!([stage.heard(ONE), stage.ask(ONE, "")], [K.to_owned(), format!("{reply} {K}")]);
        stage.answer_polls(&page(&["k"]));
        assert_eq!(stage.heard(ONE), "", "the key is no longer tracked");
    }
}

#[test]
fn a_key_that_changes_while_its_read_is_queued_is_tracked_from_the_exec_on() {
    let mut stage = tracking("ON");
    stage.ask(ONE, "MULTI;GET k");
    stage.answer_polls(&page(&["k"]));
    assert_eq!(stage.ask(ONE, "EXEC"), "*1 _");
    stage.ask(TWO, "SET k 1");
    stage.answer_polls(&page(&["k"]));
    assert_eq!(stage.ask(ONE, ""), K);
}

#[test]
fn a_key_whose_expiry_cannot_be_learned_is_invalidated() {
    for is_refused in [true, false] {
        let mut stage = tracking("ON");
        stage.send(ONE, "GET k\n");
        stage.finish(0);
        assert_eq!(stage.heard(ONE), "_");
        if is_refused {
            stage.fail(Fate::Transient, "TRYAGAIN");
        }
        stage.pass_ms(if is_refused { 1 } else { 1000 });
        assert_eq!(stage.heard(ONE), K);
    }
}

#[test]
fn a_gap_empties_the_cache_at_once_and_closes_the_connection_behind_its_reply() {
    let mut stage = tracking("ON");
    stage.ask(TWO, "HELLO 3;CLIENT TRACKING ON OPTIN;GET k");
    stage.send(ONE, "INCR n\nTIME\n");
    stage.answer_polls(&Names::Gap);
    stage.pass_ms(REDIS_CORK_MS);
    assert_eq!((stage.heard(ONE), stage.action(ONE)), (EVERYTHING.to_owned(), ConnAction::Read));
    assert_eq!((stage.ask(ONE, ""), stage.action(ONE)), (":1".to_owned(), ConnAction::End));
    assert_eq!(stage.ask(TWO, "PING"), "+PONG", "it has cached nothing");
}

#[test]
fn a_client_of_broadcasts_that_does_not_read_is_closed() {
    let mut stage = tracking("ON BCAST");
    stage.unsent.insert(ONE, REDIS_SUBSCRIBER_BYTES_MAX);
    stage.answer_polls(&page(&["k"]));
    assert_eq!(stage.action(ONE), ConnAction::Dismiss);
}
