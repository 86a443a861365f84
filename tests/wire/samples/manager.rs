//! What nodes and the manager say to each other.

use super::*;
use gtstore_protocol::ring::{LostCopies, Placement};
use gtstore_protocol::types::{Actor, Instant};
use gtstore_protocol::wire::manager::{Arrived, Capacity, Join};

pub(super) fn to_manager() -> Vec<(&'static str, NodeToManager)> {
    let join = Join {
        node: NodeId(27),
        disk_uuid: DiskUuid(28),
        incarnation: Incarnation(29),
        starts: 82,
        addr: "node-27:7401".to_owned(),
        client_addr: Some("host:17401".to_owned()),
        zone: "west".to_owned(),
        weight: 100,
        epoch: Epoch(30),
        manual: true,
    };
    let arrived =
        |sector, to, since| Arrived { sector: SectorId(sector), to: NodeId(to), since: Epoch(since) };
    let streamed = vec![arrived(35, 1, 36), arrived(37, 2, 38)];
    vec![
        ("", NodeToManager::Join(join)),
        ("", NodeToManager::Report { vitals: vitals(31), silent: Vec::new() }),
        ("silent", NodeToManager::Report { vitals: vitals(31), silent: vec![NodeId(85), NodeId(86)] }),
        ("", NodeToManager::Space(Capacity { data_bytes: 92, room_bytes: 93 })),
        ("", NodeToManager::Memory(Capacity { data_bytes: 92, room_bytes: 93 })),
        ("", NodeToManager::Streamed(streamed)),
        ("", NodeToManager::HandedOver),
        ("", NodeToManager::Resizing { since: Epoch(9), is_done: true }),
        ("", NodeToManager::Drained { epoch: Epoch(9), keyspaces: vec![KeyspaceId(0x2001)] }),
        (
            "",
            NodeToManager::WantKeyspace {
                name: "redis-0".to_owned(),
                durability: Durability::Os,
                placement: None,
            },
        ),
        (
            "together",
            NodeToManager::WantKeyspace {
                name: "redis-0".to_owned(),
                durability: Durability::Os,
                placement: Some(Placement::Together),
            },
        ),
        ("", NodeToManager::WantFlush { keyspace: KeyspaceId(92), seen: WallMs(93) }),
        ("", NodeToManager::WantSeal { keyspace: KeyspaceId(92), name: "redis-0".to_owned() }),
        ("", NodeToManager::WantLeader { keyspace: KeyspaceId(92), node: NodeId(95) }),
        ("", NodeToManager::Flush { keyspace: KeyspaceId(92), seal: Epoch(94) }),
        ("", NodeToManager::Lost { keyspace: KeyspaceId(94), copies: lost_copies() }),
        ("", NodeToManager::Machine { name: "worker-1".to_owned() }),
        ("", NodeToManager::Leave),
        ("", NodeToManager::Here { rival: Incarnation(84) }),
        ("", NodeToManager::WantTable),
        ("", NodeToManager::AskTime(Instant(90))),
        ("", NodeToManager::Table(Bytes::from_static(b"a table"))),
    ]
}

pub(super) fn from_manager() -> Vec<(&'static str, ManagerToNode)> {
    vec![
        ("", ManagerToNode::Joined { node: NodeId(39), cluster_id: ClusterId(40) }),
        ("", ManagerToNode::Rejected { text: "this directory is of another node".to_owned() }),
        ("", ManagerToNode::Contested { rival: Incarnation(84) }),
        ("", ManagerToNode::Taken { first: "node-27:7401".to_owned(), life: Incarnation(83) }),
        ("", ManagerToNode::CannotLeave { text: "too few would be left".to_owned() }),
        ("", ManagerToNode::Table(Bytes::from_static(b"a table"))),
        ("", ManagerToNode::Changes(changes())),
        ("", ManagerToNode::OfferTable),
        ("", ManagerToNode::Time { asked: Instant(90), wall: WallMs(91) }),
        ("", ManagerToNode::LeaderRefused { keyspace: KeyspaceId(92), text: "it is away".to_owned() }),
        ("", ManagerToNode::Sealed { keyspace: KeyspaceId(92), seal: Some(Epoch(94)) }),
        ("", ManagerToNode::Flushed { keyspace: KeyspaceId(92), is_replaced: true }),
    ]
}

fn lost_copies() -> LostCopies {
    let holder = Actor { node: NodeId(2), incarnation: Incarnation(95) };
    let sectors = [SectorId(1), SectorId(9)].into_iter().collect();
    LostCopies { sectors, holders: vec![holder] }
}
