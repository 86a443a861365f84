//! Pops with loans, and the verdicts on them, on one key.

use super::*;
use crate::call::Call;
use crate::commands::Stored;
use crate::pages::{Page, PageCache, Pages};
use crate::step::StepLimits;
use gtstore_protocol::ring::Level;
use proptest::prelude::*;
use std::cell::Cell;
use std::collections::BTreeMap;

const KEY: Bytes = Bytes::from_static(b"q");

/// A key with its pages, which are tiny, and its loans.
#[derive(Default)]
struct Store {
    value: Option<Stored>,
    beside: BTreeMap<Bytes, Bytes>,
    ids: Cell<u64>,
    is_full: bool,
    /// The keyspace's limit on values, if it is above 1 MiB.
    value_bytes_max: usize,
}

impl Pages for Store {
    fn get(&self, key: &[u8]) -> Page {
        self.beside.get(key).cloned().map_or(Page::Missing, Page::Here)
    }

    fn loan_slots(&self, owner: &[u8], count_max: usize) -> Vec<u64> {
        self.loans().into_iter().filter(|it| it.0 == owner).map(|it| it.1).take(count_max).collect()
    }

    fn new_id(&self) -> u64 {
        self.ids.replace(self.ids.get() + 1)
    }

    fn page_bytes(&self) -> usize {
        32
    }

    fn limits(&self) -> StepLimits {
        StepLimits::short(Level::NEWEST).for_values_of(self.value_bytes_max)
    }
}

impl Store {
    fn call(&mut self, call: &Call) -> Reply {
        let page_cache = PageCache::new(self);
        let mut view = View::new(1, 0, self.value_bytes_max.max(1 << 20))
            .with_page_cache(Some(&page_cache))
            .full_if(self.is_full);
        view.load(KEY, self.value.clone());
        let (reply, change) = (call.run(&mut view), view.take_changes().next());
        drop(view);
        for (key, page) in page_cache.into_changes() {
            match page {
                Some(page) => self.beside.insert(key, page),
                None => self.beside.remove(&key),
            };
        }
        change.into_iter().for_each(|(_, value)| self.value = value);
        reply
    }

    /// Runs a command. If it pops, its loan is in slot 7.
    fn run(&mut self, line: &str, serial: u64) -> Reply {
        let words = line.split(' ').map(|word| Bytes::from(word.to_owned()));
        self.call(
            &Call::decode([LoanId { slot: 7, serial }.word()].into_iter().chain(words).collect()).unwrap(),
        )
    }

    fn settle(&mut self, verdict: Verdict) -> Reply {
        self.call(&Call::decode(verdict.call(KEY, 7).args).unwrap())
    }

    fn loans(&self) -> Vec<(&[u8], u64)> {
        self.beside.keys().filter_map(|key| parse_key(key)).collect()
    }
}

#[test]
fn every_pop_is_undone_by_its_return_even_in_a_full_keyspace() {
    let of_lists =
        ["lpop q", "rpop q 30", "lpop q 99", "blpop q 0", "brpop x q 0", "lmpop 1 q right count 3"];
    let of_sets =
        ["zpopmin q", "zpopmax q 99", "bzpopmax x q 0", "zmpop 1 q min count 9", "bzmpop 0 1 q max"];
    let list = (String::from_iter((0..40).map(|at| format!(" e{at}"))), "rpush", "lrange q 0 -1");
    let set =
        (String::from_iter((0..40).map(|at| format!(" {at}.1 e{at}"))), "zadd", "zrange q 0 -1 withscores");
    for (pop, (elements, add, read)) in
        of_lists.map(|it| (it, &list)).into_iter().chain(of_sets.map(|it| (it, &set)))
    {
        let mut store = Store::default();
        store.run(&format!("{add} q{elements}"), 0);
        let before = store.run(read, 0);
        store.is_full = true;
        let (named, reply) =
            (Call::parse(pop.split(' ').map(Bytes::from).collect()).unwrap(), store.run(pop, 1));
        assert_eq!(popped_key(&Vec::from_iter(named.keys().cloned()), &reply), Some(&KEY), "{pop}");
        assert_eq!(store.loans(), [(&KEY[..], 7)], "{pop}");
        assert_ne!(store.run(read, 0), before, "{pop}");
        assert!(matches!(store.settle(Verdict::Return(1)), Reply::Integer(1..)), "{pop}");
        assert_eq!(store.settle(Verdict::Return(1)), Reply::Nil, "{pop}");
        assert_eq!((store.run(read, 0), store.loans().len()), (before, 0), "{pop}");
    }
}

#[test]
fn an_element_of_over_16_mib_is_lent_also_after_its_limit_was_lowered() {
    const LIMIT: usize = 17 << 20;
    let element = Bytes::from(vec![b'x'; LIMIT]);
    for limit_at_pop in [LIMIT, 0] {
        let mut store = Store { value_bytes_max: LIMIT, ..Store::default() };
        let push = Call::parse(vec!["rpush".into(), KEY, element.clone()]).unwrap();
        assert_eq!(store.call(&push), Reply::Integer(1));
        store.value_bytes_max = limit_at_pop;
        assert!(store.run("lpop q", 1) == Reply::Bulk(element.clone()));
        assert_eq!(store.settle(Verdict::Renew(1)), Reply::OK, "{limit_at_pop}");
        assert_eq!(store.settle(Verdict::Return(1)), Reply::Integer(1), "{limit_at_pop}");
        assert!(store.run("lindex q 0", 0) == Reply::Bulk(element.clone()));
    }
}

#[test]
fn a_late_verdict_leaves_a_later_loan_alone() {
    let mut store = Store::default();
    store.run("rpush q a b", 0);
    store.run("lpop q", 1);
    let first = Seen::of(&store.settle(Verdict::Inspect)).unwrap();
    store.run("lpop q", 2);
    let second = Seen::of(&store.settle(Verdict::Inspect)).unwrap();
    assert_eq!(store.settle(Verdict::Renew(2)), Reply::OK);
    for late in [
        Verdict::Release(1),
        Verdict::Return(1),
        Verdict::Renew(1),
        Verdict::Recall(first),
        Verdict::Recall(second),
    ] {
        assert_eq!(store.settle(late), Reply::Nil, "{late:?}");
    }
    let renewed = Seen::of(&store.settle(Verdict::Inspect)).unwrap();
    assert_eq!(store.settle(Verdict::Recall(renewed)), Reply::Integer(1));
    assert_eq!(store.run("lrange q 0 -1", 0), Reply::bulks([Bytes::from("b")]));
}

#[test]
fn a_lease_renews_a_loan_without_rewriting_it() {
    let mut store = Store::default();
    store.run("rpush q a", 0);
    store.run("lpop q", 1);
    let (before, seen) = (store.beside.clone(), Seen::of(&store.settle(Verdict::Inspect)).unwrap());
    assert_eq!(store.call(&Verdict::RenewLease.call(KEY, lease_of(7))), Reply::OK);
    assert!(before.iter().all(|(key, loan)| store.beside[key] == loan));
    assert_eq!(store.settle(Verdict::Recall(seen)), Reply::Nil);

    let seen = Seen::of(&store.settle(Verdict::Inspect)).unwrap();
    assert_eq!(store.call(&Verdict::Return(0).call(KEY, lease_of(7))), Reply::Integer(0));
    assert_eq!(store.settle(Verdict::Recall(seen)), Reply::Integer(1));
    assert_eq!(store.loans(), []);
}

#[test]
fn a_token_that_was_given_back_is_not_recalled_but_a_job_that_is_known_to_be_lost_returns() {
    let long = "x".repeat(TOKEN_BYTES_MAX + 1);
    for (popped, pushed, is_known, length) in
        [("t", "t", false, 1), ("t", "t", true, 2), ("t", "u", false, 2), (&long, &long, false, 2)]
    {
        let mut store = Store::default();
        for line in [&format!("rpush q {popped}"), "lpop q", &format!("lpush q {pushed}")] {
            store.run(line, 1);
        }
        let seen = Seen::of(&store.settle(Verdict::Inspect)).unwrap();
        store.settle(if is_known { Verdict::Return(1) } else { Verdict::Recall(seen) });
        assert_eq!((store.run("llen q", 0), store.loans().len()), (Reply::Integer(length), 0));
    }
}

#[test]
fn a_member_that_was_added_again_keeps_its_newer_score() {
    let mut store = Store::default();
    for line in ["zadd q 1 a", "zpopmin q", "zadd q 9 a"] {
        store.run(line, 1);
    }
    store.settle(Verdict::Return(1));
    assert_eq!(store.run("zscore q a", 0), Reply::Double(9.0));
}

#[test]
fn no_client_can_settle_a_loan_or_name_one() {
    assert!(Call::parse(Verdict::CANCEL.call(KEY, 7).args).is_err());
    assert!(Call::parse(vec![LoanId { slot: 7, serial: 1 }.word(), "lpop".into(), KEY]).is_err());
}

proptest! {
    #[test]
    fn a_forged_loan_or_order_causes_no_panic(origin in 0_u8..0x44, rest: Vec<u8>, order: Vec<u8>) {
        let mut store = Store::default();
        let loan = [&[0; 12][..], &[origin], &rest].concat();
        store.beside.insert(PageName::of_loans(&KEY).key(7), loan.into());
        store.call(&Call::decode(vec![Bytes::from_static(SETTLE_WORD), KEY, order.into()]).unwrap());
        store.beside.retain(|key, _| parse_key(key).is_some_and(|it| it.1 == 7));
        if let Some(target) = Verdict::target_in(&store.settle(Verdict::Return(0))) {
            store.call(&Verdict::Return(0).call_with(KEY, 7, target.clone()));
        }
        prop_assert_eq!(store.loans(), []);
    }
}
