//! Samples of the messages of pub/sub.

use gtstore_protocol::types::{Incarnation, NodeId};
use gtstore_protocol::wire::peer::{
    Announcement, Audience, ClusterReply, Interest, Invalidation, Item, Notify, PeerReply, PeerRequest,
    Point, Post, Publication, Receipt, Spot, Survey, Tally, Topic, Wish,
};

pub(super) fn posts() -> Vec<(&'static str, PeerRequest)> {
    let message =
        |audience| Item::Message(Publication { audience, channel: "news".into(), payload: "hi".into() });
    let items = [
        message(Audience::All),
        message(Audience::Shard),
        message(Audience::Readers { keyspace: "carts".into(), key: "ann".into() }),
        Item::Names { topic: Topic::Channel, pattern: Some("n*".into()) },
        Item::Names { topic: Topic::Pattern, pattern: None },
        Item::Counts { topic: Topic::ShardChannel, names: vec!["news".into()] },
    ];
    let post = Post {
        life: Incarnation(1),
        starts: 2,
        floor: 3,
        dropped_ms_ago: Some(4),
        interest: Some(Interest {
            version: 5,
            filter: "bits".into(),
            notify: Notify { stamp: 20, classes: 21 },
        }),
        first: 6,
        items: (7..).zip(items).collect(),
    };
    let (node, user, keys) = (NodeId(8), "ann".into(), vec!["cart".into()]);
    let invalidation = Item::Invalidation(Invalidation { node, client: 9, user, is_total: false, keys });
    let redirected = Post { items: vec![(7, invalidation)], ..post.clone() };
    let question = Survey { subject: 1, words: vec!["all".into()] };
    let survey = Post { interest: None, items: vec![(7, Item::Survey(question))], ..post.clone() };
    let asked = Publication { audience: Audience::All, channel: "news".into(), payload: "".into() };
    let items =
        vec![(7, Item::LostEvents), (8, Item::Sent(9)), (10, Item::Receivers(asked)), (11, Item::Cue(12))];
    let notices = Post { items, ..survey.clone() };
    let posts = [("", post), ("invalidation", redirected), ("survey", survey), ("notices", notices)];
    let posts = posts.map(|(name, post)| (name, PeerRequest::Post(Box::new(post))));
    posts.into_iter().chain([("", PeerRequest::Announce(Wish { last: SPOT, has_change: true }))]).collect()
}

const SPOT: Spot = Spot { batch: 3, point: Point { run: 4, command: 5, step: 6 } };

pub(super) fn receipts() -> Vec<(&'static str, PeerReply)> {
    let tallies = [
        Tally::Delivered { count: 1, is_behind: true },
        Tally::Names(vec!["news".into()]),
        Tally::Counts(vec![2]),
        Tally::TooMany,
    ];
    let tallies = (3..).zip(tallies).collect();
    let receipt =
        Receipt { life: Incarnation(7), done: 8, tallies, version: Some(9), withheld_ms_ago: Some(10) };
    let tallies = vec![(3, Tally::Part { node: NodeId(2), reply: "part".into() })];
    let part = Receipt { tallies, ..receipt.clone() };
    let announced = ClusterReply::Announced(Announcement { parcel: 1, sender: NodeId(2), last: SPOT });
    vec![
        ("", ClusterReply::Posted(receipt).into()),
        ("part", ClusterReply::Posted(part).into()),
        ("", announced.into()),
    ]
}
