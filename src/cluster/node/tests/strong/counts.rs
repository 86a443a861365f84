//! A leader's counts and listings of keys.

use super::replies::lanes;
use super::*;
use gtstore_protocol::types::SectorId;
use gtstore_protocol::wire::client::Write;
use gtstore_protocol::wire::peer::{KeyFilter, Motion, Position};
use gtstore_values::runs::{Counted, LeaderPage, PageWanted};

fn count(cluster: &mut Cluster, at: u32, sector: u16) -> String {
    let request = cluster.command(Condition::Always, Counted::request(&[SectorId(sector)]));
    let Counted { keys, unsure, listed, .. } =
        Counted::decode(cluster.replies(at, &lanes(), &request)).unwrap();
    if listed.is_empty() { format!("{keys} and {} unsure", unsure.len()) } else { "listed".to_owned() }
}

fn ask_page(cluster: &mut Cluster, from: Position, count: u16, filter: KeyFilter) -> Write {
    cluster.command(Condition::Always, PageWanted { from, count, filter }.request())
}

fn page(cluster: &mut Cluster, at: u32, from: Position, count: u16, filter: KeyFilter) -> LeaderPage {
    let request = ask_page(cluster, from, count, filter);
    LeaderPage::decode(cluster.replies(at, &lanes(), &request)).unwrap()
}

fn list(cluster: &mut Cluster, at: u32) -> String {
    let LeaderPage { sure, unsure, next } = page(cluster, at, Position::default(), 100, KeyFilter::default());
    if next.is_none() { format!("{} and {} unsure", sure.len(), unsure.len()) } else { "listed".to_owned() }
}

/// What a leader finds in the only sector. Its count and its listing must agree.
fn count_and_list(cluster: &mut Cluster, at: u32) -> String {
    let counted = count(cluster, at, 0);
    assert_eq!(list(cluster, at), counted);
    counted
}

#[test]
fn a_leader_that_may_have_missed_writes_counts_and_lists_only_after_a_checkpoint() {
    shows(
        Mutant::CountBeforeCheckpoint,
        ["listed", "1 and 0 unsure"],
        ["0 and 0 unsure", "1 and 0 unsure"],
        |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.connect(&[1, 3]);
            cluster.put(1, "a");
            cluster.connect(&[2, 3]);
            let before = count_and_list(&mut cluster, 2);
            cluster.repairs = true;
            cluster.pass(15_000);
            [before, count_and_list(&mut cluster, 2)]
        },
    );
}

#[test]
fn a_delete_that_no_majority_has_accepted_does_not_hide_its_key() {
    shows(Mutant::CountInFlight, ["0 and 1 unsure"], ["0 and 0 unsure"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.set_string("key", 1);
        cluster.strips = |motion, _| matches!(motion, Motion::Accept(_));
        let delete = cluster.command(Condition::Always, Action::Delete);
        cluster.begin_of(1, b"key", &delete);
        [count_and_list(&mut cluster, 1)]
    });
}

#[test]
fn a_key_does_not_expire_while_its_renewal_is_undecided() {
    shows(Mutant::CountPastRenewal, ["0 and 1 unsure"], ["0 and 0 unsure"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.run_batch(&["SET key a PX 100"]);
        cluster.pass(50);
        cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        let renewal = cluster.batch_of(&["PEXPIRE key 30000"]);
        cluster.begin_of(1, &lanes(), &renewal);
        cluster.pass(100);
        [count_and_list(&mut cluster, 1)]
    });
}

#[test]
fn a_key_with_a_lease_is_left_to_a_read() {
    shows(Mutant::CountWithoutUnsure, ["1 and 1 unsure"], ["1 and 0 unsure"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.set_string("key", 1);
        assert_eq!(cluster.act(1, Action::Lease { holder: "me".into(), ms: 5000 }), "applied");
        assert_eq!(list(&mut cluster, 1), "1 and 1 unsure");
        [count(&mut cluster, 1, 0)]
    });
}

#[test]
fn a_sector_that_does_not_exist_is_not_counted() {
    assert_eq!(count(&mut Cluster::of_three(Planted::NONE), 1, u16::MAX), "listed");
}

#[test]
fn a_replaced_leader_lists_nothing() {
    shows(Mutant::ReadWithoutConfirm, ["applied", "waits"], ["applied", "answered"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.set_string("key", 1);
        cluster.hold(|(_, from, to)| to == 1 && from != 1);
        let (put, request) =
            (cluster.put(2, "a"), ask_page(&mut cluster, Position::default(), 10, KeyFilter::default()));
        let id = cluster.begin_of(1, &lanes(), &request);
        cluster.settle();
        [put, if cluster.results.contains_key(&id) { "answered" } else { "waits" }.to_owned()]
    });
}

#[test]
fn the_pages_of_a_leader_have_each_matching_key_once() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let names = Vec::from_iter((0..30).map(|number| format!("{}:{number}", ["a", "b"][number % 2])));
    names.iter().for_each(|name| cluster.set_string(name, 1));
    cluster.run_batch(&["DEL a:10"]);
    let filter = KeyFilter { prefix: "a:".into(), pattern: "a:?[0-4]".into() };
    let (mut next, mut found) = (Some(Position::default()), Vec::new());
    while let Some(from) = next {
        let page = page(&mut cluster, 1, from, 2, filter.clone());
        assert!(page.sure.len() <= 2 && page.unsure.is_empty() && page.next != next, "{page:?}");
        found.extend(page.sure);
        next = page.next;
    }
    found.sort();
    assert_eq!(found, ["a:12", "a:14", "a:20", "a:22", "a:24"]);
}
