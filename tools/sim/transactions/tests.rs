//! Small histories that the checkers must accept, and others that they must reject.

use super::history::{Balance, Guard, before};
use super::*;
use Decision::{Abort, Commit};
use Step::{Append, Get};
use gtstore_protocol::wire::client::{OpResult, TransactionId};

const ID: TransactionId = TransactionId::from_bits(7);
const ACCOUNTS: usize = 2;

type Span = (u64, u64);

fn entry((start_us, end_us): Span, asked: Asked, told: Told) -> Entry {
    Entry { start_us, end_us, asked, told }
}

fn ran(prepared: Option<TransactionId>, ops: Vec<OpResult>) -> Told {
    Told::Ran { prepared, succeeded: true, ops }
}

/// A get that finds the elements of these calls. A list's version is its length.
fn get(list: usize, calls: &[usize]) -> (Step, OpResult) {
    let value: Vec<u8> = calls.iter().flat_map(|&call| lists::element(call)).collect();
    let (existed, version) = (!calls.is_empty(), calls.len() as u64);
    (Get(list), OpResult::new(existed, version, 0, existed.then(|| value.into())))
}

/// An append that gives the list this length.
fn append(list: usize, length: usize) -> (Step, OpResult) {
    let number = (length * lists::element(0).len()) as i64;
    (Append(list), OpResult::new(length > 1, length as u64, number, None))
}

fn on_lists(steps: &[Step], mode: Mode) -> Asked {
    Asked::Work(Work::Lists(steps.to_vec(), Branch::Then), mode)
}

fn run(span: Span, ops: &[(Step, OpResult)]) -> Entry {
    let (steps, ops): (Vec<_>, _) = ops.iter().cloned().unzip();
    entry(span, on_lists(&steps, Mode::Run), ran(None, ops))
}

/// A transaction that appends to lists 0 and 1, and whose outcome `told` has no results of operations.
fn unanswered(span: Span, told: Told) -> Entry {
    entry(span, on_lists(&[Append(0), Append(1)], Mode::Run), told)
}

/// Prepares the first append to list 0.
fn prepare(span: Span) -> Entry {
    entry(span, on_lists(&[Append(0)], Mode::Prepare), ran(Some(ID), vec![append(0, 1).1]))
}

fn decide(span: Span, asked: Decision, told: Option<Decision>) -> Entry {
    entry(span, Asked::Decide(ID, asked), Told::Decided(told))
}

fn listing(span: Span, has_it: bool) -> Entry {
    entry(span, Asked::List, Told::Listed(has_it.then_some((ID, 0)).into_iter().collect()))
}

fn on_bank(work: Work, succeeded: bool, amounts: [i64; ACCOUNTS]) -> Entry {
    let found = |amount: i64| OpResult::new(true, 1, 0, Some(amount.to_string().into()));
    entry(
        (0, 1),
        Asked::Work(work, Mode::Run),
        Told::Ran { prepared: None, succeeded, ops: amounts.map(found).into() },
    )
}

#[track_caller]
fn passes(history: &[Entry]) {
    assert_eq!(check(history, ACCOUNTS), [""; 0]);
}

#[track_caller]
fn fails(history: &[Entry], with: &str) {
    let broken = check(history, ACCOUNTS);
    assert!(broken.iter().any(|text| text.contains(with)), "{broken:?}");
}

#[test]
fn a_read_may_miss_an_append_only_while_that_is_in_flight() {
    passes(&[run((0, 9), &[append(0, 1)]), run((2, 3), &[get(0, &[])])]);
    fails(&[run((0, 1), &[append(0, 1)]), run((2, 3), &[get(0, &[])])], "RealTime");
    fails(
        &[run((0, 9), &[append(0, 1)]), run((1, 2), &[get(0, &[0])]), run((3, 4), &[get(0, &[])])],
        "RealTime",
    );
}

#[test]
fn all_reads_of_a_list_agree_on_its_order() {
    let appends = [unanswered((0, 1), Told::Unknown), unanswered((0, 1), Told::Unknown)];
    let reading =
        |first| [&appends[..], &[run((0, 9), &[get(0, first)]), run((0, 9), &[get(0, &[0, 1])])]].concat();
    passes(&reading(&[0]));
    fails(&reading(&[1]), "no prefix");
}

#[test]
fn an_element_is_there_at_most_once_and_only_if_its_call_may_have_had_an_effect() {
    let reading = |told, found| [unanswered((0, 1), told), run((2, 3), &[get(0, found)])];
    passes(&reading(Told::Unknown, &[0]));
    passes(&reading(Told::Unknown, &[]));
    fails(&reading(Told::Unknown, &[0, 0]), "twice");
    fails(&reading(Told::Unknown, &[5]), "no call appended");
    for told in [Told::Failed, Told::Rejected, Told::Blocked(None)] {
        fails(&reading(told, &[0]), "must have no effect");
    }
}

#[test]
fn an_unknown_transaction_is_in_all_of_its_lists_or_in_none() {
    let reading = |second| [unanswered((0, 1), Told::Unknown), run((2, 3), &[get(0, &[0]), get(1, second)])];
    passes(&reading(&[0]));
    fails(&reading(&[]), "ReadWrite(1)");
}

#[test]
fn two_transactions_have_one_order_in_all_lists() {
    let appends = [run((0, 9), &[append(0, 1), append(1, 2)]), run((0, 9), &[append(0, 2), append(1, 1)])];
    fails(&[&appends[..], &[run((0, 9), &[get(0, &[0, 1]), get(1, &[1, 0])])]].concat(), "WriteWrite");
}

#[test]
fn write_skew_is_a_cycle() {
    let first = run((0, 9), &[get(0, &[]), append(1, 1)]);
    passes(&[first.clone(), run((0, 9), &[get(1, &[0]), append(0, 1)])]);
    fails(&[first, run((0, 9), &[get(1, &[]), append(0, 1)])], "ReadWrite");
}

#[test]
fn a_transaction_reads_its_own_append_only_after_it() {
    passes(&[run((0, 1), &[get(0, &[]), append(0, 1), get(0, &[0])])]);
    fails(&[run((0, 1), &[append(0, 1), get(0, &[])])], "was told");
    fails(&[run((0, 1), &[get(0, &[0]), append(0, 1)])], "was told");
}

#[test]
fn an_append_is_told_its_place_and_its_version() {
    fails(&[run((0, 1), &[append(0, 2)]), run((2, 3), &[get(0, &[0])])], "element 2");
    let (step, op) = get(0, &[0]);
    fails(
        &[
            run((0, 1), &[append(0, 1)]),
            run((2, 3), &[(step, OpResult::new(op.existed, 9, op.number, op.value))]),
        ],
        "version 9",
    );
}

#[test]
fn a_prepared_append_is_invisible_until_its_commit_and_visible_after_it() {
    let reading =
        |span, found| [prepare((0, 1)), decide((4, 7), Commit, Some(Commit)), run(span, &[get(0, found)])];
    passes(&reading((2, 3), &[]));
    passes(&reading((5, 6), &[0]));
    fails(&reading((2, 3), &[0]), "RealTime");
    fails(&reading((8, 9), &[]), "RealTime");
    fails(&[prepare((0, 1)), decide((2, 3), Abort, Some(Abort)), run((4, 5), &[get(0, &[0])])], "no effect");
    fails(&[prepare((0, 1)), run((4, 5), &[get(0, &[0])])], "no effect");
}

#[test]
fn one_decision_stands_and_a_call_has_asked_for_it() {
    passes(&[prepare((0, 1)), decide((2, 5), Commit, Some(Abort)), decide((2, 5), Abort, Some(Abort))]);
    fails(
        &[prepare((0, 1)), decide((2, 5), Commit, Some(Commit)), decide((2, 5), Abort, Some(Abort))],
        "opposite",
    );
    fails(&[prepare((0, 1)), decide((2, 3), Commit, Some(Abort))], "no call had asked");
}

#[test]
fn a_forgotten_decision_is_one_that_was_asked_for() {
    let reading =
        |asked, found| [prepare((0, 1)), decide((2, 3), asked, None), run((4, 5), &[get(0, found)])];
    passes(&reading(Commit, &[0]));
    fails(&reading(Commit, &[]), "RealTime");
    fails(&reading(Abort, &[0]), "no effect");
}

#[test]
fn a_prepared_transaction_is_listed_until_it_is_decided() {
    let with = |span, has_it| [prepare((0, 1)), decide((4, 7), Abort, Some(Abort)), listing(span, has_it)];
    for (span, has_it) in [((2, 3), true), ((3, 5), false), ((6, 9), true), ((8, 9), false)] {
        passes(&with(span, has_it));
    }
    fails(&with((2, 3), false), "does not list");
    fails(&with((8, 9), true), "lists the decided");
    fails(&[Entry { told: Told::Failed, ..prepare((0, 1)) }, listing((2, 3), true)], "prepared nothing");
}

#[test]
fn a_prepared_transaction_holds_its_keys_until_it_is_decided() {
    let with = |other| [prepare((0, 1)), decide((4, 5), Abort, Some(Abort)), other];
    passes(&with(unanswered((2, 3), Told::Blocked(Some(ID)))));
    passes(&with(run((2, 3), &[append(1, 1)])));
    fails(&with(run((2, 3), &[append(0, 1)])), "took a key");
    fails(&with(unanswered((6, 7), Told::Blocked(Some(ID)))), "without cause");
}

#[test]
fn every_read_of_all_accounts_finds_the_total_and_no_debt() {
    let reading = |amounts| [on_bank(Work::Balances(vec![0, 1]), true, amounts)];
    passes(&reading([3, 17]));
    fails(&reading([3, 10]), "total of 13");
    fails(&reading([-1, 21]), "negative");
}

#[test]
fn a_transfer_takes_its_else_branch_only_if_a_comparison_fails() {
    let refused =
        |amount, guard| [on_bank(Work::Transfer { source: 0, target: 1, amount, guard }, false, [5, 15])];
    passes(&refused(5, Guard::More));
    fails(&refused(4, Guard::More), "else branch");
    fails(&refused(5, Guard::All), "else branch");
    fails(&refused(1, Guard::Unchanged([Balance { amount: 5, version: 1 }; 2])), "else branch");
}

#[test]
fn a_lapse_excuses_only_what_is_told_after_it() {
    let lost = [run((0, 1), &[append(0, 1)]), run((4, 6), &[get(0, &[])])];
    passes(&before(&lost, 5));
    fails(&before(&lost, 7), "RealTime");
}
