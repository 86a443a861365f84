//! Eventual requests while the number of copies changes.

use super::*;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Edit, KeyspaceSettings};

/// The table after `before`, in which `default` is on its way to `n` copies.
fn changing(before: &Table, n: u8) -> Table {
    let mut table = Table { epoch: Epoch(before.epoch.0 + 1), ..before.clone() };
    table.edit_keyspace(KeyspaceId(0), &Edit::Resize(KeyspaceSettings::majority(n))).unwrap();
    table
}

#[test]
fn a_write_in_flight_waits_for_the_owner_that_stays() {
    let is_stored_without_it = |planted| {
        let before = table(1, settled(&[3, 1, 2]));
        let mut stage = Stage::opened(SimDisk::default(), &before, Options { planted, ..options("node1") });
        stage.ask(put(1, None, "v"));
        stage.adopt(&changing(&before, 1));
        stage.sync();
        let is_store = |asked: &(RequestId, PeerRequest)| matches!(asked.1, PeerRequest::Store { .. });
        let (request, _) = stage.asked(2).into_iter().rfind(is_store).unwrap();
        stage.answer(2, request, PeerReply::STORED);
        let early = stage.told();
        stage.answer(3, request, PeerReply::STORED);
        assert!(matches!(early.clone().or_else(|| stage.told()), Some(DataResult::Stored { .. })));
        early.is_some()
    };
    assert!(!is_stored_without_it(Planted::NONE));
    assert!(is_stored_without_it(Planted::one(Mutant::KeepQuorumOverResize)));
}

#[test]
fn a_copy_that_has_missed_a_reaping_is_not_confirmed_to_an_owner_that_goes() {
    let mut stage = Stage::with(&changing(&table(1, settled(&[1, 2, 3])), 1));
    let mut offer = |root, enforced| {
        let roots = vec![(Place { conf_epoch: Epoch(2), ..place() }, root)];
        let message = PeerRequest::OfferCopies { roots, enforced };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
        stage.sync();
        stage.out.drain(..).find_map(|output| match output {
            Output::PeerReply { conn: ConnId(50), message, .. } => Some(message),
            _ => None,
        })
    };
    assert_eq!(offer(0, Fence(0)), Some(PeerReply::Confirmed { except: vec![] }));
    assert_eq!(offer(7, Fence(0)), Some(PeerReply::Confirmed { except: vec![0] }));
    assert_eq!(offer(7, Fence(1)), Some(PeerReply::Refused(Refusal::Unreadable)));
}
