//! Pub/sub with a member that node 1 learns of late, as after a restart with an old table.

use super::*;
use crate::Bit;
use crate::limits::CHANNELS_IDLE_LOOK_MS;
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, LocalRequest};
use gtstore_protocol::wire::peer::{Audience, Interest, Item, Post, Publication, Receipt, Topic};

const CHANNEL: &str = "news";

fn filter() -> Bytes {
    let mut filter = Vec::new();
    Bit::of(Topic::Channel, CHANNEL.as_bytes()).put(&mut filter, true);
    filter.into()
}

/// Node 1 carries out an order under a table without node 4. It then learns of that node, and checks on its peers
/// [`CHANNELS_IDLE_LOOK_MS`] after the order.
fn order_before_node_4_is_known(order: ChannelOrder) -> Stage {
    let mut old = Table { next_node: NodeId(4), ..table(1, settled(&[1, 2, 3])) };
    old.members.remove(&NodeId(4));
    let mut stage = Stage::with(&old);
    stage.tell(Input::Local(LocalRequest::Channels(vec![order])));
    stage.adopt(&Table { epoch: Epoch(2), ..table(1, settled(&[1, 2, 3])) });
    stage.link(4);
    stage.sync();
    stage.now_us += 1000 * CHANNELS_IDLE_LOOK_MS;
    stage.tell(Input::Tick);
    stage
}

#[test]
fn earlier_subscribers_are_closed_only_if_the_new_member_has_withheld_a_message() {
    for withheld_ms_ago in [Some(100), None] {
        let mut stage = order_before_node_4_is_known(ChannelOrder::Listen { ticket: None, filter: filter() });
        let post = stage.asked(4).into_iter().find_map(|(_, message)| match message {
            PeerRequest::Post(post) => Some(post),
            _ => None,
        });
        let Post { life, interest, .. } = *post.unwrap();
        // Until now node 4 has used the subscription filter that node 1 sent before its restart.
        let version = Some(interest.unwrap().version);
        let receipt = Receipt { life, done: 0, tallies: Vec::new(), version, withheld_ms_ago };
        stage.answer(4, NO_ROW, PeerReply::Cluster(ClusterReply::Posted(receipt)));

        let events = stage.out.iter().flat_map(|output| match output {
            Output::Channels(events) => events.clone(),
            _ => Vec::new(),
        });
        let missed = withheld_ms_ago.map(|ms| ChannelEvent::Missed {
            from: Instant(0),
            to: Instant(stage.now_us - 1000 * u64::from(ms)),
        });
        assert_eq!(Vec::from_iter(events), Vec::from_iter(missed));
    }
}

#[test]
fn a_new_member_is_told_of_a_message_that_was_published_before_it_was_known() {
    let message = Publication { audience: Audience::All, channel: CHANNEL.into(), payload: "1".into() };
    let mut stage =
        order_before_node_4_is_known(ChannelOrder::Send { ticket: None, item: Item::Message(message) });
    let post = Post {
        life: Incarnation(1),
        starts: 1,
        floor: 0,
        dropped_ms_ago: None,
        interest: Some(Interest { version: 1, filter: filter(), ..Interest::default() }),
        first: 0,
        items: Vec::new(),
    };
    let message = PeerRequest::Post(Box::new(post));
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(4), request: NO_ROW, message });
    let withheld_ms_ago = stage.out.iter().find_map(|output| match output {
        Output::PeerReply { message: PeerReply::Cluster(ClusterReply::Posted(receipt)), .. } => {
            receipt.withheld_ms_ago
        }
        _ => None,
    });
    assert_eq!(withheld_ms_ago.map(u64::from), Some(CHANNELS_IDLE_LOOK_MS));
}
