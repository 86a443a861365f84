//! The routes of transactions, with a mock node that gives every kind of reply.

use super::*;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{
    InDoubt, OpResult, Results, Transaction, TransactionCall, TransactionId, TransactionReply, Write,
};
use serde_json::json;

const FOLLOWS: Node = Node::Follows;

/// The mock node's reply to a transaction request. The transaction's first key selects the kind of reply. The
/// transaction with id 1 counts as committed, and the one with id 2 as aborted.
pub(super) fn reply(write: &Write) -> DataResult {
    let Content::Value(value) = &write.content else { panic!("a tombstone") };
    let run = |transaction: Transaction, done: fn(Results) -> TransactionReply| {
        let value = Some(Bytes::from(vec![0xff; 30_000]));
        let ops = vec![OpResult::new(true, 7, 3, value); transaction.then.len()];
        match transaction.keys().next().map(|(_, key)| &key[..]) {
            Some(b"held") => TransactionReply::Blocked(TransactionId::from_bits(1)),
            Some(b"text") => {
                TransactionReply::Rejected { succeeded: true, op: 0, status: Status::NotANumber }
            }
            Some(b"large") => TransactionReply::ResultsTooLarge,
            Some(_) | None => done(Results::new(TransactionId::from_bits(1), true, 7, ops)),
        }
    };
    let reply = match TransactionCall::decode(value.clone()).unwrap() {
        TransactionCall::Run(transaction) => run(transaction, TransactionReply::Applied),
        TransactionCall::Prepare(transaction) | TransactionCall::Vote(transaction) => {
            run(transaction, TransactionReply::Prepared)
        }
        TransactionCall::Commit(id) | TransactionCall::Abort(id) => {
            match u128::from_str_radix(&id.to_string(), 16).unwrap() {
                1 => TransactionReply::Committed,
                2 => TransactionReply::Aborted,
                _ => TransactionReply::NotPrepared,
            }
        }
        TransactionCall::List => TransactionReply::Listed(vec![prepared(1, 61_000), prepared(2, 5000)]),
        other => panic!("{other:?}"),
    };
    TransactionReply::carrier(reply.encoded())
}

fn prepared(id: u128, age_ms: u64) -> InDoubt {
    let (node, keys) = (NodeId(1), vec![("s".to_owned(), Key::from(format!("k{id}")))]);
    InDoubt::new(TransactionId::from_bits(id), age_ms, node, vec![node], 1, keys)
}

const TXN: &str = "/v1/txn";
const LIST: &str = "/v1/transactions";
const COMMIT: &str = "/v1/transactions/{id}/commit";
const ABORT: &str = "/v1/transactions/{id}/abort";

pub(super) const CASES: &[Case] = &[
    ("post", TXN, "/v1/txn?keyspace=s", r#"{"then":[{"op":"get","key":"k"}]}"#, FOLLOWS, 200),
    ("post", TXN, "/v1/txn?prepare=true", r#"{"then":[{"op":"delete","key":"k"}]}"#, FOLLOWS, 202),
    ("post", TXN, "/v1/txn?w=3", "{}", FOLLOWS, 400),
    ("post", TXN, TXN, "{}", ONE, 400),
    ("post", TXN, "/v1/txn HTTP/1.1\r\nOrigin: null", "{}", FOLLOWS, 403),
    ("post", TXN, TXN, "{}", ELSEWHERE, 404),
    ("post", TXN, TXN, r#"{"then":[{"op":"incr","key":"held"}]}"#, FOLLOWS, 409),
    ("post", TXN, TXN, r#"{"then":[{"op":"incr","key":"text"}]}"#, FOLLOWS, 409),
    ("post", TXN, TXN, r#"{"then":[{"op":"get","key":"large"}]}"#, FOLLOWS, 413),
    ("post", TXN, TXN, "{}", AWAY, 503),
    ("post", TXN, TXN, "{}", LATE, 504),
    ("get", LIST, LIST, "", FOLLOWS, 200),
    ("get", LIST, "/v1/transactions?x", "", FOLLOWS, 400),
    ("get", LIST, LIST, "", AWAY, 503),
    ("post", COMMIT, "/v1/transactions/00000000000000000000000000000001/commit", "", FOLLOWS, 200),
    ("post", COMMIT, "/v1/transactions/1/commit", "", FOLLOWS, 400),
    ("post", COMMIT, "/v1/transactions/00000000000000000000000000000003/commit", "", FOLLOWS, 404),
    ("post", COMMIT, "/v1/transactions/00000000000000000000000000000002/commit", "", FOLLOWS, 409),
    ("post", ABORT, "/v1/transactions/00000000000000000000000000000002/abort", "", FOLLOWS, 200),
    ("post", ABORT, "/v1/transactions/2/abort", "", FOLLOWS, 400),
    ("post", ABORT, "/v1/transactions/00000000000000000000000000000003/abort", "", FOLLOWS, 404),
    ("post", ABORT, "/v1/transactions/00000000000000000000000000000001/abort", "", FOLLOWS, 409),
    ("put", "/", "/?key=k&val=v", "", FOLLOWS, 202),
    ("put", "/", "/?key=held&val=v", "", FOLLOWS, 500),
    ("delete", "/", "/?key=k&val=", "", FOLLOWS, 202),
    ("post", "/commit", "/commit?key=k1&val=v", "", FOLLOWS, 204),
    ("post", "/commit", "/commit", "", FOLLOWS, 500),
    ("post", "/abort", "/abort?key=00000000000000000000000000000002", "", FOLLOWS, 204),
];

fn post(bench: &mut Bench, body: &Value) -> (u16, Value) {
    let response = bench.ask("POST /v1/txn HTTP/1.1", &body.to_string());
    (response.status, serde_json::from_slice(&response.body).unwrap())
}

#[test]
fn a_transaction_is_refused_if_any_part_of_it_would_be_ignored() {
    for (body, why) in [
        (json!({"than": []}), "no field \"than\""),
        (json!({"then": {}}), "\"then\" is not a list"),
        (json!({"else": [{"op": "get", "key": "k", "value": "v"}]}), "else[0]: there is no field \"value\""),
        (json!({"then": [{"op": "put", "key": "k", "if_version": "1"}]}), "no field \"if_version\""),
        (json!({"then": [{"op": "cas", "key": "k"}]}), "its op is"),
        (json!({"then": [{"op": "expire", "key": "k"}]}), "needs ttl_ms"),
        (json!({"then": [{"op": "incr", "key": "k", "by": 1.5}]}), "no 64-bit integer"),
        (json!({"compare": [{"key": "k"}]}), "exactly one of"),
        (json!({"compare": [{"key": "k", "value": "v", "version": "1"}]}), "exactly one of"),
        (json!({"compare": [{"key": "k", "exists": true, "relation": "<"}]}), "no relation"),
        (json!({"compare": [{"key": "k", "number": 1, "relation": "=="}]}), "a relation is"),
        (json!({"compare": [{"key": "k", "version": -1}]}), "its version is"),
    ] {
        let (status, problem) = post(&mut Bench::new(FOLLOWS), &body);
        assert!(status == 400 && problem["detail"].as_str().unwrap().contains(why), "{body}: {problem}");
    }
}

#[test]
fn reasons_that_share_a_variant_have_their_own_codes() {
    for (reason, status, code) in [
        (Reason::HELD, 409, "held"),
        (Reason::CONTENDED, 503, "contended"),
        (Reason::TRANSACTION_TOO_LARGE, 413, "transaction_too_large"),
        (Reason::RESERVED_KEY, 400, "reserved_key"),
    ] {
        let (told, problem) = post(&mut Bench::new(Node::Refuses(reason)), &json!({}));
        assert_eq!((told, &problem["code"]), (status, &json!(code)));
    }
}

#[test]
fn a_committed_transaction_is_reported_even_if_other_responses_have_filled_the_memory() {
    let mut bench = Bench::new(FOLLOWS);
    bench.gateway.value_bytes = HTTP_BYTES_MAX;
    let body = json!({"then": [{"op": "put", "key": "k", "value": "v"}, {"op": "get", "key": "k"}]});
    let (status, told) = post(&mut bench, &body);
    assert_eq!((status, told["results"][1]["values"][0]["value_base64"].is_string()), (200, true));
}

#[test]
fn health_lists_all_prepared_transactions_and_finds_fault_with_the_old_ones() {
    let health = json_of(&mut Bench::new(FOLLOWS), "/v1/cluster/health");
    assert_eq!(health["prepared"].as_array().map(Vec::len), Some(2));
    let found =
        health["findings"].as_array().unwrap().iter().find(|found| found["kind"] == "in_doubt").unwrap();
    let id = TransactionId::from_bits(1);
    let text = format!("a prepared transaction is in doubt: {id}, prepared 1 min 1 s ago, keys: \"k1\" in s");
    assert_eq!((&found["count"], &found["text"]), (&json!(1), &json!(text)));
}
