//! Which evictions and reports the table records as the loss of a strong keyspace.

use super::bench::Bench;
use super::*;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Change, Durability, Edit, LostCopies};
use gtstore_protocol::types::{Actor, SectorId};

fn ask(bench: &mut Bench, message: ClientRequest) {
    bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
    bench.pass(1000);
}

fn create(bench: &mut Bench, name: &str, n: u8, durability: Durability) -> KeyspaceId {
    let settings = KeyspaceSettings::strong(n, durability);
    ask(bench, ClientRequest::CreateKeyspace { name: name.to_owned(), settings });
    bench.manager.table().keyspace(name).unwrap().0
}

fn evict(bench: &mut Bench, node: u32) {
    bench.die(node);
    bench.pass(10_000);
    bench.command(ClusterCommand::Stage(Change::Replace { dead: NodeId(node), by: None }));
    bench.apply();
}

fn state(bench: &Bench, id: KeyspaceId) -> &'static str {
    bench
        .manager
        .table()
        .losses
        .get(&id)
        .map_or("whole", |loss| if loss.is_refused { "refused" } else { "served" })
}

#[test]
fn an_eviction_is_a_loss_where_it_takes_most_copies() {
    for (planted, after_one, after_two) in [
        (Planted::NONE, ["refused", "whole", "whole"], ["refused", "refused", "served"]),
        (Planted::one(Mutant::EvictWithoutLoss), ["whole"; 3], ["whole"; 3]),
    ] {
        let mut bench = Bench::of(Options { n: Some(3), planted, ..Bench::options() }, 5, |_| "");
        let ids = [("one", 1, Durability::Sync), ("three", 3, Durability::Sync), ("os", 3, Durability::Os)]
            .map(|(name, n, durability)| create(&mut bench, name, n, durability));
        evict(&mut bench, 4);
        assert_eq!(ids.map(|id| state(&bench, id)), after_one);
        evict(&mut bench, 5);
        assert_eq!(ids.map(|id| state(&bench, id)), after_two);
        let later = create(&mut bench, "later", 3, Durability::Sync);
        assert_eq!(state(&bench, later), "whole");
    }
}

#[test]
fn a_report_that_comes_again_after_the_acceptance_refuses_nothing() {
    let mut bench = Bench::new(3);
    let keyspace = create(&mut bench, "bank", 1, Durability::Sync);
    let report = |bench: &mut Bench, life| {
        let holders = vec![Actor { node: NodeId(1), incarnation: Incarnation(life) }];
        let copies = LostCopies { sectors: [SectorId(0)].into_iter().collect(), holders };
        bench.tell(Input::Node { conn: ConnId(1), message: NodeToManager::Lost { keyspace, copies } });
        bench.pass(1000);
        state(bench, keyspace)
    };
    assert_eq!(report(&mut bench, 7), "refused");
    bench.restart();
    (1..=3).for_each(|node| bench.join(node));
    assert_eq!(state(&bench, keyspace), "refused");
    let accept = Edit::AcceptLoss(bench.manager.table().epoch).request(keyspace);
    ask(&mut bench, accept);
    assert_eq!([report(&mut bench, 7), report(&mut bench, 8)], ["served", "refused"]);
}
