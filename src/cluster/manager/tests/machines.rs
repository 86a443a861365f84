//! Tests of how the manager places sectors after nodes have reported which machines they run on (`--machine`).

use super::bench::Bench;
use super::*;
use gtstore_protocol::ring::{Sector, Slot};

fn name_machines(bench: &mut Bench, names: [&str; 4]) {
    for (conn, name) in (1..).zip(names) {
        let message = NodeToManager::Machine { name: name.to_owned() };
        bench.tell(Input::Node { conn: ConnId(conn), message });
    }
    bench.pass(10_000);
}

#[test]
fn new_nodes_that_name_their_machines_after_the_first_plan_get_another() {
    let mut bench = Bench::new(4);
    name_machines(&mut bench, ["a", "a", "b", "b"]);
    let table = bench.manager.table();
    let hosts = |sector: &Sector| {
        let host = |slot: &Slot| table.host(slot.nodes().last().unwrap());
        sector.slots.iter().map(host).collect::<BTreeSet<_>>().len()
    };
    assert!(table.is_moving() && table.sectors.iter().all(|sector| hosts(sector) == 2));
}

#[test]
fn a_node_that_changes_its_machine_moves_nothing() {
    let mut bench = Bench::new(4);
    name_machines(&mut bench, ["a", "b", "c", "d"]);
    let before = bench.manager.table().sectors.clone();
    name_machines(&mut bench, ["a", "a", "a", ""]);
    let table = bench.manager.table();
    assert_eq!(table.machines.values().collect::<Vec<_>>(), ["a"; 3]);
    assert_eq!(table.sectors, before);
}
