//! Tests of the limits on the pages that atomic commands read and write, in a batch and in a single-key action.

use super::*;
use crate::commands::TOO_MANY_PAGES;
use crate::runs::{Batch, Commands, Draft, Terms, decode_progress};
use crate::single_key::replies::TOO_LARGE;
use crate::single_key::{self, Head, Held, Paging, Setting, decode_replies, sharers};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{SectorId, WallMs};
use gtstore_protocol::wire::client::{Action, Status};

const SETTING: Setting = Setting {
    now: WallMs(1),
    value_bytes_max: VALUE_BYTES_MAX,
    is_full: false,
    writes: true,
    planted: Planted::NONE,
};

/// The result of commands that ran atomically, which the test inspects without storing it.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) replies: Vec<Reply>,
    pub(super) is_barred: bool,
    pub(super) heads: Vec<Option<Stored>>,
    steps: usize,
    pub(super) pages: Vec<(Bytes, Option<Bytes>)>,
}

pub(super) fn calls(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<Call> {
    lines.into_iter().map(|line| parse(line.as_ref())).collect()
}

impl Shard {
    fn held(&self, key: &Bytes) -> Held {
        Held { stored: self.keys.get(key).cloned(), version: 1 }
    }

    pub(super) fn as_run(&self, calls: &[Call], is_multi: bool) -> Step {
        let (mut commands, mut draft, page_cache) =
            (Commands::default(), Draft::default(), PageCache::new(self));
        match is_multi {
            true => commands.push_multi(std::iter::empty(), calls.iter()),
            false => calls.iter().for_each(|call| commands.push(call)),
        }
        let terms = Terms { key_bytes_max: KEY_BYTES_MAX, knows_time: true };
        draft.add(&commands, &commands.run(terms, |_| SectorId(0)).unwrap());
        let Action::Redis { batch, .. } = draft.seal(7) else { panic!() };
        let batch = Batch::decode(&batch).unwrap();
        let held = batch.keys().iter().map(|it| Some(self.held(&it.key))).collect();
        let ran = batch.run(held, SETTING, Some(&page_cache));
        let run = decode_progress(ran.replies.all).unwrap().remove(0);
        Step {
            replies: decode_replies(run.replies).collect(),
            is_barred: run.is_barred,
            heads: ran.changes.into_iter().map(|(_, head)| head).collect(),
            steps: page_cache.steps(),
            pages: page_cache.into_changes().collect(),
        }
    }

    pub(super) fn as_batch(&self, calls: &[Call], sharers: usize) -> Result<Step, Status> {
        self.as_action(Head::default(), calls, sharers)
    }

    pub(super) fn as_action(&self, head: Head, calls: &[Call], sharers: usize) -> Result<Step, Status> {
        let Action::Redis { batch, .. } = head.run_all(calls, sharers) else { panic!() };
        let (key, page_cache) = (&calls[0].args[1], PageCache::new(self));
        let (replies, change) =
            single_key::run(&batch, self.held(key), SETTING, Some(Paging { key, page_cache: &page_cache }))?;
        Ok(Step {
            replies: decode_replies(replies.all).collect(),
            is_barred: false,
            heads: change.into_iter().collect(),
            steps: page_cache.steps(),
            pages: page_cache.into_changes().collect(),
        })
    }

    pub(super) fn push_large(&mut self, count: usize, bytes: usize) {
        let line = format!("RPUSH q {}", "x".repeat(bytes));
        (0..count).for_each(|_| assert_eq!(self.run(&line).fate(), None));
    }
}

#[test]
fn a_pop_whose_reply_is_too_large_removes_nothing() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.push_large(100, 100_000);
    for line in ["LPOP q 100", "RPOP q 90", "LMPOP 2 none q LEFT COUNT 95"] {
        for is_multi in [false, true] {
            let step = shard.as_run(&calls([line]), is_multi);
            assert!(step.is_barred && step.heads.is_empty() && step.pages.is_empty(), "{line}");
        }
    }
    for line in ["LPOP q 100", "RPOP q 90"] {
        let step = shard.as_batch(&calls([line]), 1).unwrap();
        assert!(step.replies == [TOO_LARGE] && step.heads.is_empty() && step.pages.is_empty(), "{line}");
    }
    let (alone, before) = (shard.as_run(&calls(["LPOP q"]), false), calls(["LPOP q", "LPOP q 90"]));
    let step = shard.as_run(&before, false);
    assert!(
        step.is_barred && (step.replies, step.heads, step.pages) == (alone.replies, alone.heads, alone.pages)
    );
}

#[test]
fn a_pop_that_only_lacks_room_beside_other_replies_works_alone() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.push_large(100, 100_000);
    let pop = calls(["LPOP q 6", "LPOP q 80"]);
    assert!(shard.as_run(&pop, false).is_barred);
    assert_eq!(items(shard.as_batch(&pop[1..], 1).unwrap().replies.remove(0)).len(), 80);
}

#[test]
fn a_multi_may_visit_the_same_pages_thousands_of_times() {
    let adds = calls((0..5000).map(|number| format!("ZADD z {number} member_{number}")));
    let step = Shard::new(PAGE_BYTES).as_run(&adds, true);
    assert!(step.replies == [Reply::Array(vec![Reply::Integer(1); 5000])], "{} steps", step.steps);
}

#[test]
fn a_key_with_most_of_the_calls_gets_a_large_share_of_a_transaction() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.fill("ZADD z", 0..10_000, |number| format!("{number} member_{number}"));
    let adds = calls((0..200).map(|number| format!("ZADD z {} new_{number}", number * 37)));
    assert_eq!(shard.as_batch(&adds, 201).err(), Some(Status::TooLarge));
    assert_eq!(shard.as_batch(&adds, sharers(200, 400, 201)).unwrap().replies, vec![Reply::Integer(1); 200]);
    assert!(1.0 / sharers(200, 400, 201) as f64 + 200.0 / sharers(1, 400, 201) as f64 <= 1.0);
    assert_eq!([sharers(3, 30, 10), sharers(999, 999, 2), sharers(5, 9, 1), sharers(0, 0, 4)], [10, 2, 1, 4]);
}

#[test]
fn work_that_is_undone_counts_and_a_multi_ends_at_its_first_limit() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.fill("RPUSH l", 0..25_000, |number| format!("{number:0400}"));
    let [once, often] = [1, 200].map(|count| shard.as_run(&calls(vec!["LTRIM l 0 5000"; count]), true));
    assert!(often.is_barred && often.replies == [TOO_MANY_PAGES] && often.pages.is_empty());
    assert!(once.steps > 16_000_000 && often.steps == once.steps, "{} and {}", once.steps, often.steps);
    assert_eq!(shard.as_run(&calls(["LTRIM l 0 5000"; 200]), false).replies, [TOO_MANY_PAGES]);
}

#[test]
fn a_trim_may_keep_a_few_very_large_elements() {
    for large in [8, 20] {
        let mut shard = Shard::new(PAGE_BYTES);
        shard.push_large(large, 1_000_000);
        shard.fill("RPUSH q", 0..2000, |number| number.to_string());
        assert_eq!(shard.run(&format!("LTRIM q 0 {}", large - 1)), Reply::OK);
        assert_eq!(shard.run("LLEN q"), Reply::count(large));
        shard.sweep();
    }
}

#[test]
fn a_rename_leaves_no_pages_under_the_old_name() {
    for (add, before) in [("RPUSH a", ""), ("SADD a", ""), ("HSET a", "f"), ("ZADD a", "1")] {
        let mut shard = Shard::new(64);
        shard.fill(add, 0..500, |it| {
            if before.is_empty() { format!("{it}") } else { format!("{before}{it} {it}") }
        });
        shard.cool();
        assert!(shard.pages.len() > 10);
        let count = shard.pages.len();
        assert_eq!((shard.run("RENAME a b"), shard.pages.len()), (Reply::OK, count), "{add}");
        assert!(shard.pages.keys().all(|page| crate::pages::owner_of(page) == b"b"), "{add}");
    }
}
