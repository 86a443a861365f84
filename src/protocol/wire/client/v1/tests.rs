//! Tests that each request and reply keeps the encoding that released programs send and read.

use super::*;
use crate::ring::Edit;
use crate::types::KeyspaceId;
use crate::wire::SelfReport;
use crate::wire::client::{
    ClientRequest, DataResult, Reason, Rejection, TransactionCall, TransactionReply, erasure,
};
use bytes::Bytes;

#[test]
fn a_later_request_travels_as_the_dump_that_released_servers_know() {
    let (access, end) = (Bytes::from_static(&[1]), erasure::Request { id: 0, ask: erasure::Ask::End });
    for (message, keyspace, prefix, meaning) in [
        (access_request(access.clone()), "/access", vec![1], Request::Access(&access)),
        (end.message(), "/erase", [&[0; 16][..], &[4]].concat(), Request::Erasure(Ok(end))),
        (http_addr_request(), "/http", Vec::new(), Request::HttpAddr),
        (crate::wire::StorageUse::request(), "/self", b"storage".to_vec(), Request::StorageUse),
        (crate::wire::Supplement::request(), "/self", b"supplement".to_vec(), Request::Supplement),
        (crate::wire::DatabasePlan::request(), "/self", b"databases".to_vec(), Request::DatabasePlan),
    ] {
        assert_eq!(
            message,
            ClientRequest::Dump { keyspace: keyspace.into(), prefix: prefix.into(), after: None }
        );
        assert_eq!(Request::at_node(&message), meaning);
    }
}

#[test]
fn only_a_request_with_a_cursor_gets_a_report_with_the_memory() {
    let released = ClientRequest::Dump { keyspace: "/self".into(), prefix: "condition".into(), after: None };
    for (message, with_memory) in [(released, false), (SelfReport::request(), true)] {
        assert_eq!(Request::at_node(&message), Request::SelfReport { with_condition: true, with_memory });
    }
}

#[test]
fn the_report_of_an_older_node_is_not_taken_for_a_supplement() {
    use crate::wire::Supplement;
    let supplement = Supplement { disk_free_bytes: Some(7), ..Supplement::default() };
    assert_eq!(Supplement::from_reply(supplement.clone().into_reply()), Some(supplement));
    assert_eq!(Supplement::from_reply(SelfReport::default().to_reply(false)), None);
}

#[test]
fn only_the_manager_reads_a_put_as_an_edit() {
    let message = Edit::Delete.request(KeyspaceId(255));
    assert_eq!(Request::at_manager(&message), Request::EditKeyspace(KeyspaceId(255), Edit::Delete));
    assert!(matches!(Request::at_node(&message), Request::Data(..)));
}

#[test]
fn only_quorum_255_makes_a_value_a_command() {
    let list = TransactionCall::List.encoded();
    assert_eq!(Payload::of(255, Some(&list)), Payload::Transaction(&[255, 5]));
    assert_eq!(Payload::of(255, Some(&[0, 1])), Payload::Command(&[0, 1]));
    assert_eq!(Payload::of(QUORUM_MAX, Some(&list)), Payload::Value(&list));
}

#[test]
fn a_result_is_read_as_what_it_carries() {
    let reply = TransactionReply::carrier(TransactionReply::Aborted.encoded());
    assert_eq!(KeyResult::of(&reply), KeyResult::Transaction(TransactionReply::Aborted));
    let long = Bytes::from(vec![7; crate::limits::CARRIED_BYTES_MAX + 1]);
    let result = DataResult::of_replies(long.clone(), true);
    assert!(matches!(KeyResult::of(&result), KeyResult::Redis(it) if it.writes && it.encoded() == long));
}

#[test]
fn a_later_refusal_travels_as_the_reason_that_released_clients_know() {
    for (meaning, reason) in [
        (Rejection::Changed, Reason::TooManySiblings { max: 0 }),
        (Rejection::Held, Reason::TooManySiblings { max: 65535 }),
        (Rejection::WrongClock, Reason::HistoryFull { max: 0 }),
        (Rejection::NotStrong, Reason::BadQuorum { n: 0 }),
        (Rejection::ReadOnly, Reason::BadQuorum { n: 253 }),
        (Rejection::WrongKind, Reason::BadQuorum { n: 254 }),
        (Rejection::BadCommand, Reason::BadQuorum { n: 255 }),
        (Rejection::Contended, Reason::Unreadable { copies: 0 }),
        (Rejection::Sealed, Reason::Unreadable { copies: 254 }),
        (Rejection::MajorityLost, Reason::Unreadable { copies: 253 }),
        (Rejection::OverLimit, Reason::Unreadable { copies: 255 }),
        (Rejection::TransactionTooLarge, Reason::ValueTooLarge { max: 0 }),
        (Rejection::ReservedKey, Reason::KeyTooLong { max: 0 }),
        (Rejection::Unreadable { copies: 1 }, Reason::Unreadable { copies: 1 }),
    ] {
        assert_eq!((Reason::from(meaning), Rejection::from(reason)), (reason, meaning));
    }
}
