//! Whether the silence of a source is taken for completeness, when its servers and sentinels are scripted.

use crate::files::live::address::Peer;
use crate::files::live::doubt::Doubt;
use crate::files::live::ending::{Ending, Verdict};
use crate::files::live::group::{Finding, Group};
use crate::files::live::lag::Lag;
use crate::files::live::sentinels::Sentinels;
use crate::files::live::source::Info;
use crate::limits::{SENTINEL_DEMOTES_WITHIN, SOURCE_DOUBT_MAX, SOURCE_PEERS_MAX};
use bytes::Bytes;
use std::io::ErrorKind;
use std::time::{Duration, Instant};

/// The sections of INFO, with spaces between their lines. The source's history is `h`.
const ALONE: &str = "role:master master_replid:h master_repl_offset:50";
const WITH_B: &str =
    "role:master master_replid:h master_repl_offset:50 slave0:ip=b,port=1,state=online,lag=1";
const REPLICA: &str =
    "role:slave master_host:m master_port:1 master_link_status:up master_replid:h master_repl_offset:50";
const PROMOTED: &str = "role:master master_replid:new master_replid2:h second_repl_offset:51 db0:keys=1";
const REFUSES: &str = "refuses";

fn peer(host: &str) -> Peer {
    Peer::parse(host, "1").unwrap()
}

fn promoted(offset: u64) -> String {
    format!("{PROMOTED} master_repl_offset:{offset}")
}

/// Inspects a group whose source says `own`. A host that `answers` lacks does not answer at all.
fn inspect(group: &mut Group, own: &str, answers: &[(&str, &str)]) -> Finding {
    let info = |text: &str| Info(text.replace(' ', "\r\n"));
    let answer = |asked: &Peer| match answers.iter().find(|(host, _)| peer(host) == *asked) {
        None => Err(ErrorKind::TimedOut.into()),
        Some((_, REFUSES)) => Err(ErrorKind::ConnectionRefused.into()),
        Some((_, text)) => Ok(info(text)),
    };
    group.inspect(&info(own), &|peers| peers.iter().map(answer).collect())
}

/// The group of the master `a`, whose replica `b` has given this first answer.
fn pair(first: &str) -> Group {
    let mut group = Group::new(peer("a"));
    assert_eq!(inspect(&mut group, WITH_B, &[("b", first)]).doubt, None);
    group
}

fn hello(sentinel: &str, master: &str, epoch: u64) -> [Bytes; 3] {
    let hello = format!("10.0.0.9,26379,{sentinel},{epoch},shop,{master},1,{epoch}");
    ["PUBLISH".into(), "__sentinel__:hello".into(), hello.into()]
}

fn sentinels(now: Instant) -> Sentinels {
    Sentinels::new(vec![peer("a")], false, now)
}

#[test]
fn a_promoted_replica_is_a_doubt_once_it_is_written_and_also_after_its_death() {
    let mut group = pair(REPLICA);
    assert_eq!(inspect(&mut group, ALONE, &[("b", &promoted(50))]).doubt, None);
    for answers in [&[("b", &promoted(51)[..])][..], &[("b", REFUSES)], &[]] {
        assert_eq!(inspect(&mut group, ALONE, answers).doubt, Some(Doubt::Promoted(peer("b"))));
    }
    assert_eq!(inspect(&mut group, WITH_B, &[]).doubt, None, "it has given up its writes");
}

#[test]
fn a_replica_that_is_cut_off_is_asked_although_its_master_still_lists_it() {
    let found = inspect(&mut pair(REPLICA), &WITH_B.replace("lag=1", "lag=9"), &[("b", &promoted(70))]);
    assert_eq!(found.doubt, Some(Doubt::Promoted(peer("b"))));
}

#[test]
fn a_replica_that_restarts_is_no_doubt() {
    let mut group = pair(REPLICA);
    let loading = "role:slave master_link_status:down master_replid:own db0:keys=9";
    for answer in [REFUSES, loading, "role:master master_replid:own", REPLICA] {
        assert_eq!(inspect(&mut group, ALONE, &[("b", answer)]).doubt, None, "{answer}");
    }
    let found = inspect(&mut group, ALONE, &[("b", "role:master master_replid:own db0:keys=9")]);
    assert_eq!(found.doubt, Some(Doubt::Estranged(peer("b"))));
}

#[test]
fn a_replica_that_cannot_be_asked_is_missed_until_one_has_taken_its_place() {
    // An address that has never led to the replica says nothing of it, whatever is there.
    for (first, later) in [(REPLICA, &[][..]), (REFUSES, &[("b", REFUSES)]), (ALONE, &[("b", ALONE)])] {
        let mut group = pair(first);
        assert_eq!(inspect(&mut group, ALONE, later).doubt, Some(Doubt::Silent(peer("b"))));
        assert_eq!(inspect(&mut group, &WITH_B.replace("ip=b", "ip=c"), later).doubt, None);
    }
}

#[test]
fn replicas_that_come_and_go_do_not_crowd_out_the_last_one() {
    let mut group = pair(REPLICA);
    for at in 0..=2 * SOURCE_PEERS_MAX {
        let host = format!("pod{at}");
        inspect(&mut group, &WITH_B.replace("ip=b", &format!("ip={host}")), &[(&host, REPLICA)]);
    }
    let last = peer(&format!("pod{}", 2 * SOURCE_PEERS_MAX));
    assert_eq!(inspect(&mut group, ALONE, &[]).doubt, Some(Doubt::Silent(last)));
}

#[test]
fn another_import_is_not_taken_for_a_replica_and_loopback_means_the_host_of_the_source() {
    let mut group = Group::new(peer("a"));
    inspect(&mut group, &WITH_B.replace("port=1", "port=0"), &[]);
    assert_eq!(inspect(&mut group, ALONE, &[]).doubt, None);
    inspect(&mut group, &WITH_B.replace("ip=b,port=1", "ip=127.0.0.1,port=2"), &[]);
    assert_eq!(inspect(&mut group, ALONE, &[]).doubt, Peer::parse("a", "2").map(Doubt::Silent));
}

#[test]
fn an_address_that_has_led_to_other_writes_stays_a_doubt() {
    let mut group = Group::new(peer("a"));
    let cluster = "gtstore_version:1 role:master master_replid:own db0:keys=9";
    for answer in [ALONE, REPLICA, REFUSES, cluster, &promoted(50)] {
        assert_eq!(inspect(&mut group, ALONE, &[("a", answer)]).doubt, None, "{answer}");
    }
    for answer in [&promoted(60), ALONE] {
        assert_eq!(inspect(&mut group, ALONE, &[("a", answer)]).doubt, Some(Doubt::Repointed));
    }
    assert_eq!(inspect(&mut group, &promoted(60), &[]).doubt, None, "the source itself was promoted");
}

#[test]
fn a_source_that_is_a_replica_is_measured_by_its_master_and_its_siblings() {
    let master = WITH_B.replace("offset:50", "offset:90") + " slave1:ip=a,port=1,state=online,lag=0";
    let mut group = Group::new(peer("a"));
    let found = inspect(&mut group, REPLICA, &[("m", &master), ("a", REPLICA), ("b", REPLICA)]);
    assert_eq!((found.goal, found.doubt), (90, None));
    let found = inspect(&mut group, REPLICA, &[("a", REPLICA), ("b", REPLICA)]);
    assert_eq!((found.goal, found.doubt), (51, None), "a silent master must show that it lives");
    let found = inspect(&mut group, REPLICA, &[("a", REPLICA), ("b", &promoted(99))]);
    assert_eq!(found.doubt, Some(Doubt::Promoted(peer("b"))));
}

#[test]
fn a_source_that_is_detached_from_a_living_master_is_not_the_master_of_the_writers() {
    let (master, detached) = (format!("{ALONE} db0:keys=9"), promoted(50));
    let mut group = Group::new(peer("a"));
    inspect(&mut group, REPLICA, &[("m", &master)]);
    assert_eq!(inspect(&mut group, &detached, &[("m", &master)]).doubt, Some(Doubt::Estranged(peer("m"))));
    let demoted = REPLICA.replace("replid:h", "replid:new");
    assert_eq!(inspect(&mut group, &detached, &[("m", &demoted)]).doubt, None);
}

#[test]
fn two_choices_in_one_history_show_a_failover() {
    let now = Instant::now();
    let last = |hellos: &[(&str, u64, &str)]| {
        let mut sentinels = sentinels(now);
        let note = |&(master, epoch, history)| sentinels.note(&hello("s", master, epoch), history, now);
        hellos.iter().map(note).fold(None, Option::or)
    };
    assert_eq!(last(&[("a", 0, "h"), ("a", 0, "h"), ("b", 1, "h")]), Some(peer("b")));
    assert_eq!(last(&[("m", 0, "h"), ("m", 0, "new"), ("b", 1, "new")]), None, "the source has followed it");
    assert_eq!(last(&[("b", 0, "h"), ("a", 1, "h"), ("b", 0, "h")]), None, "one sentinel is late");
    assert_eq!(last(&[("m", 0, "h"), ("m", 1, "h")]), None);
    assert_eq!(last(&[("a", 0, "h"), ("b,", 1, "h"), ("\u{1b}", 2, "h")]), None, "these are no hellos");
}

#[test]
fn a_failover_before_the_first_hello_is_waited_out() {
    let start = Instant::now();
    let mut sentinels = Sentinels::new(vec![peer("a")], true, start);
    assert_eq!(
        (sentinels.doubt(start), sentinels.doubt(start + SOURCE_DOUBT_MAX)),
        (Some(Doubt::Unasked), None)
    );
    sentinels.note(&hello("s", "b", 1), "h", start);
    assert_eq!(sentinels.doubt(start), Some(Doubt::Named(peer("b"))));
    assert_eq!(sentinels.doubt(start + SENTINEL_DEMOTES_WITHIN), None);
    sentinels.note(&hello("s", "a", 2), "h", start);
    assert_eq!(sentinels.doubt(start), None);
}

#[test]
fn an_import_ends_only_on_evidence_from_after_the_silence() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let (lag, mut sentinels, mut ending) = (Lag::new(at(0), 50), sentinels(at(0)), Ending::new(at(5)));
    let finding = |doubt| Finding { history: "h".to_owned(), goal: 50, doubt, refusing: None };
    let mut judge = |now, began, doubt, sentinels: &Sentinels| {
        ending.judge(now, &lag, Some((at(began), &finding(doubt))), sentinels)
    };
    assert_eq!(judge(at(6), 4, None, &sentinels), Verdict::Wait(Doubt::Unasked));
    assert_eq!(judge(at(6), 5, None, &sentinels), Verdict::Complete);

    let (silent, promoted) = (Doubt::Silent(peer("b")), Doubt::Promoted(peer("b")));
    for (sentinel, seconds) in [("s", 1), ("t", 1), ("u", 1), ("s", 6)] {
        sentinels.note(&hello(sentinel, "a", 0), "h", at(seconds));
    }
    assert_eq!(judge(at(7), 5, Some(silent.clone()), &sentinels), Verdict::Wait(silent.clone()));
    let late = at(5) + SOURCE_DOUBT_MAX;
    assert_eq!(judge(late, 5, Some(silent.clone()), &sentinels), Verdict::Refuse(silent.clone()));
    sentinels.note(&hello("t", "a", 0), "h", at(7));
    assert_eq!(judge(at(7), 5, Some(silent), &sentinels), Verdict::Complete, "most sentinels vouch");
    assert_eq!(judge(at(7), 5, Some(promoted.clone()), &sentinels), Verdict::Refuse(promoted));
}

#[test]
fn a_copy_that_was_behind_the_master_must_reach_it_and_be_quiet_again() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let (mut lag, mut ending) = (Lag::new(at(0), 50), Ending::new(at(5)));
    let mut judge = |seconds, lag: &Lag, goal| {
        let finding = Finding { history: "h".to_owned(), goal, doubt: None, refusing: None };
        ending.judge(at(seconds), lag, Some((at(seconds), &finding)), &sentinels(at(0)))
    };
    lag.note_sample(at(6), 50);
    assert_eq!(judge(6, &lag, 90), Verdict::Wait(Doubt::Behind));
    lag.note_applied(90);
    assert_eq!(judge(7, &lag, 95), Verdict::Wait(Doubt::Behind));
    lag.note_sample(at(8), 90);
    assert_eq!(judge(8, &lag, 99), Verdict::Complete);
}

#[test]
fn a_replica_that_was_cut_off_before_the_import_began_is_missed() {
    let mut group = Group::new(peer("a"));
    inspect(&mut group, &WITH_B.replace("lag=1", "lag=9"), &[]);
    assert_eq!(inspect(&mut group, ALONE, &[]).doubt, Some(Doubt::Silent(peer("b"))));
}

#[test]
fn a_replica_that_refuses_connections_is_a_doubt_if_the_sentinels_have_fallen_silent_too() {
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let finding = Finding { goal: 50, ..inspect(&mut pair(REPLICA), ALONE, &[("b", REFUSES)]) };
    let judge = |sentinels: &Sentinels| {
        Ending::new(at(5)).judge(at(7), &Lag::new(at(0), 50), Some((at(5), &finding)), sentinels)
    };
    let mut heard = sentinels(at(0));
    assert_eq!(judge(&heard), Verdict::Complete, "there are no sentinels");
    heard.note(&hello("s", "a", 0), "h", at(1));
    assert_eq!(judge(&heard), Verdict::Wait(Doubt::Silent(peer("b"))));
    heard.note(&hello("s", "a", 0), "h", at(6));
    assert_eq!(judge(&heard), Verdict::Complete);
}

#[test]
fn a_minority_of_the_sentinels_does_not_vouch_even_on_a_new_link() {
    let (start, mut first) = (Instant::now(), sentinels(Instant::now()));
    first.note(&hello("s", "a", 0), "h", start);
    assert!(!first.vouch_since(start), "it may be one of three");
    for sentinel in ["t", "u", "v", "w"] {
        first.note(&hello(sentinel, "a", 0), "h", start);
    }
    let (later, mut second) = (start + Duration::from_secs(9), sentinels(start).knowing(Some(&first)));
    for (sentinel, vouches) in [("s", false), ("t", false), ("u", true)] {
        second.note(&hello(sentinel, "a", 0), "h", later);
        assert_eq!(second.vouch_since(later), vouches);
    }
}
