//! Tests that a node notices when it is cut off from the majority or is leaving, and then closes its subscribers'
//! connections.

use super::*;
use crate::Bit;
use crate::io::Input;
use crate::limits::CHANNELS_KEPT_MS;
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::types::{KeyspaceId, NodeId, SectorId};
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, LocalRequest};
use gtstore_protocol::wire::peer::Topic;

impl Cluster {
    fn isolation(&self, at: u32) -> String {
        format!("{:?}", self.node(at).isolation())
    }

    fn set_state(&mut self, id: u32, state: MemberState) {
        self.change_table(|table| table.members.get_mut(&NodeId(id)).unwrap().state = state);
    }
}

#[test]
fn a_leaving_node_closes_its_subscribers_as_soon_as_it_owns_nothing() {
    let (right, wrong) = (["None", "Some(Left)", "closed"], ["None", "None", "open"]);
    shows(Mutant::ListenAfterLeaving, right, wrong, |planted| {
        let (mut cluster, mut filter) = (Cluster::new(4, 3, Durability::Sync, planted), Vec::new());
        Bit::of(Topic::Channel, b"news").put(&mut filter, true);
        let listen = ChannelOrder::Listen { ticket: None, filter: filter.into() };
        cluster.tell(4, Input::Local(LocalRequest::Channels(vec![listen])));
        [3, 4].into_iter().for_each(|id| cluster.set_state(id, MemberState::Leaving));
        cluster.pass(500);
        let is_closed = cluster.published.iter().any(|event| matches!(event, ChannelEvent::Missed { .. }));
        [cluster.isolation(3), cluster.isolation(4), if is_closed { "closed" } else { "open" }.to_owned()]
    });
}

#[test]
fn only_a_minority_is_cut_off_and_only_once_its_messages_are_dropped() {
    shows(Mutant::ListenWhenCutOff, ["None", "None", "Some(CutOff)", "None"], ["None"; 4], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[1, 2]);
        cluster.pass(CHANNELS_KEPT_MS / 2);
        let early = cluster.isolation(3);
        cluster.pass(CHANNELS_KEPT_MS / 2 + 1000);
        let [majority, minority] = [1, 3].map(|at| cluster.isolation(at));
        cluster.connect(&[1, 2, 3]);
        [early, majority, minority, cluster.isolation(3)]
    });
}

#[test]
fn a_node_without_a_majority_names_no_leader_and_the_others_agree_on_the_next() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let shard = (KeyspaceId::FIRST_STRONG, SectorId(0));
    let named = |cluster: &Cluster, at: u32| cluster.node(at).serving_leader_of(shard).map(|node| node.0);
    let first = named(&cluster, 1).unwrap();
    assert_eq!([2, 3].map(|at| named(&cluster, at)), [Some(first); 2]);

    let others: Vec<u32> = (1..=3).filter(|&at| at != first).collect();
    cluster.connect(&others);
    cluster.pass(1000);
    let next = named(&cluster, others[0]).unwrap();
    assert!(others.contains(&next));
    for _ in 0..2 {
        assert_eq!(
            [first, others[0], others[1]].map(|at| named(&cluster, at)),
            [None, Some(next), Some(next)]
        );
        cluster.pass(5000);
    }
}
