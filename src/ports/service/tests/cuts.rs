//! Under every one-way and partial cut, the sentinels name only masters that serve, and the other nodes close their
//! clients.

use super::stage::{Client, REDIS_PORT, SENTINEL_PORT, Stage};
use gtstore_protocol::mutant::{Mutant, Planted};
use std::collections::BTreeSet;

/// How long the nodes have to notice a cut, in milliseconds.
const NOTICED_MS: u64 = 5000;

/// The senders and receivers between which messages get lost.
type Cut = BTreeSet<(u32, u32)>;

/// What gets lost in the direction of a cut.
#[derive(Clone, Copy, Debug)]
enum Loss {
    Packets,
    /// Only the sender's requests get lost. Its replies pass, on the connection that the other node has dialed.
    Requests,
}

/// What is wrong some seconds after a cut, if anything.
fn fault(nodes: u32, cut: &Cut, loss: Loss, planted: Planted) -> Option<String> {
    let mut stage = Stage::planted(nodes, planted);
    let client = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(client, "SET key first"), "+OK");
    match loss {
        Loss::Packets => stage.cluster.drops.clone_from(cut),
        Loss::Requests => stage.cluster.drops_requests.clone_from(cut),
    }
    stage.pass(NOTICED_MS);

    let mut named = Vec::new();
    for node in 1..=nodes {
        let client = stage.redis(node, SENTINEL_PORT);
        stage.send(client, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
        let reply = reply_or_close(&mut stage, client);
        named.push(reply.strip_prefix("*2 node").map(|rest| rest[..1].parse::<u32>().unwrap()));
    }
    let clients = Vec::from_iter((1..=nodes).map(|node| stage.redis(node, REDIS_PORT)));
    clients.iter().for_each(|&client| stage.send(client, &format!("SET key{} next", client.node)));
    let mut serving = BTreeSet::new();
    for mut client in clients {
        let mut reply = reply_or_close(&mut stage, client);
        if reply != "+OK" && stage.is_closed(client) {
            // The first write of a leader that does not hear this node closes its clients, but only once.
            client = stage.redis(client.node, REDIS_PORT);
            stage.send(client, &format!("SET key{} next", client.node));
            reply = reply_or_close(&mut stage, client);
        }
        if reply == "+OK" {
            serving.insert(client.node);
        } else if !stage.is_closed(client) && cut_leaves_a_leader(cut, loss) {
            return Some(format!("node {} keeps a client that it cannot serve: {reply}", client.node));
        }
    }
    let is_right = match serving.is_empty() {
        true => !cut_leaves_a_leader(cut, loss),
        false => named.iter().any(Option::is_some) && named.iter().flatten().all(|it| serving.contains(it)),
    };
    (!is_right).then(|| format!("the sentinels name {named:?}, and {serving:?} serve"))
}

/// What a client hears next. It is empty if the node closes the connection instead.
fn reply_or_close(stage: &mut Stage, client: Client) -> String {
    stage.until(|it| Some(it.heard(client)).filter(|heard| !heard.is_empty() || it.is_closed(client)))
}

/// Whether one of the owners 1 to 3 gets replies from another.
fn cut_leaves_a_leader(cut: &Cut, loss: Loss) -> bool {
    let hears = |&(from, to): &(u32, u32)| {
        !cut.contains(&(from, to)) && (matches!(loss, Loss::Requests) || !cut.contains(&(to, from)))
    };
    directions(3).iter().any(hears)
}

fn directions(nodes: u32) -> Vec<(u32, u32)> {
    (1..=nodes)
        .flat_map(|from| (1..=nodes).map(move |to| (from, to)))
        .filter(|(from, to)| from != to)
        .collect()
}

fn both_ways(pairs: &[(u32, u32)]) -> Cut {
    pairs.iter().flat_map(|&(one, other)| [(one, other), (other, one)]).collect()
}

#[track_caller]
fn check_all(nodes: u32, cuts: impl IntoIterator<Item = Cut>) {
    let mut faults = Vec::new();
    for cut in cuts {
        for loss in [Loss::Packets, Loss::Requests] {
            faults
                .extend(fault(nodes, &cut, loss, Planted::NONE).map(|it| format!("{loss:?} {cut:?}: {it}")));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_master_that_is_apart_from_the_other_owners_is_not_named_unless_it_serves() {
    assert_eq!(fault(5, &both_ways(&[(1, 2), (1, 3)]), Loss::Packets, Planted::NONE), None);
    // Node 4 hears node 1, and the other owners through node 5. Node 1 is too far from them to use a relay.
    let apart = both_ways(&[(1, 2), (1, 3), (1, 5), (4, 2), (4, 3)]);
    let alone = both_ways(&[(1, 2), (1, 3), (1, 4), (1, 5)]);
    for (cut, bug) in [(apart, Mutant::LeadWhenApart), (alone, Mutant::NameWithoutMajority)] {
        assert_eq!(fault(5, &cut, Loss::Packets, Planted::NONE), None);
        assert!(fault(5, &cut, Loss::Packets, Planted::one(bug)).is_some(), "{bug:?}");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn every_directed_cut_of_three_nodes() {
    let all = directions(3);
    let cut_of =
        |bits: u32| (0..).zip(&all).filter(|(at, _)| bits >> at & 1 == 1).map(|(_, &it)| it).collect();
    check_all(3, (0..1 << all.len()).map(cut_of));
}

#[test]
#[ignore = "slow without optimisation"]
fn cuts_of_five_nodes_of_which_two_own_nothing() {
    let one_way: [&[(u32, u32)]; 6] = [
        &[(1, 2), (1, 3)],
        &[(2, 1), (3, 1)],
        &[(1, 2), (3, 1)],
        &[(1, 2), (1, 3), (1, 4), (1, 5)],
        &[(2, 1), (3, 1), (4, 1), (5, 1)],
        &[(1, 2), (1, 3), (4, 2), (4, 3)],
    ];
    let two_way: [&[(u32, u32)]; 10] = [
        &[(1, 2)],
        &[(1, 2), (2, 3)],
        // The master, or a node that owns nothing, has one link left.
        &[(1, 2), (1, 3), (1, 5)],
        &[(4, 1), (4, 2), (4, 3)],
        &[(4, 2), (4, 3), (4, 5)],
        // A node hears only the owner that cannot lead.
        &[(1, 2), (1, 3), (4, 2), (4, 3)],
        // The master is two relays away from the other owners.
        &[(1, 2), (1, 3), (1, 5), (4, 2), (4, 3)],
        // Most owners are with the minority of the nodes, or the master alone is.
        &[(1, 2), (1, 3), (4, 2), (4, 3), (5, 2), (5, 3)],
        &[(1, 2), (1, 3), (1, 5), (4, 2), (4, 3), (4, 5)],
        // No owner can lead.
        &[(1, 2), (1, 3), (2, 3)],
    ];
    check_all(5, one_way.map(|cut| cut.iter().copied().collect()).into_iter().chain(two_way.map(both_ways)));
}
