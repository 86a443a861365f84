//! A watch over HTTP at a manager, whose gateway moves it from node to node.

use super::stage::{self, Client, Stage};
use crate::limits::HTTP_WATCH_TROUBLE_MS;
use crate::service::{Context, Output, Question, Service};
use gtstore_node::testing::STEP_MS;
use gtstore_protocol::client::watcher::{Input, Link};
use gtstore_protocol::types::{ClientId, ConnId, Health, Incarnation};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterStatus, NodeStatus};
use gtstore_protocol::wire::{Vitals, encode_table};
use serde_json::Value;

/// A manager's ports with one stream. The test answers for the manager, which takes every node for up.
struct Manager {
    stage: Stage,
    service: Service,
    /// The connection on which the gateway watches.
    link: Option<Client>,
    /// The nodes that have accepted such a connection, and the events of the stream, in the order in which they came.
    story: Vec<String>,
}

impl Manager {
    fn call(&mut self, act: impl FnOnce(&mut Service, &mut Context<'_>)) {
        let outputs = stage::call(&mut self.service, self.stage.cluster.now(), self.stage.http_room, act);
        outputs.into_iter().for_each(|output| self.carry_out(output));
    }

    fn tell(&mut self, input: Input) {
        self.call(|service, cx| service.watch_link(cx, input));
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Ask(Question::Client { conn, request, message }) => {
                let reply = self.answer(&message);
                self.call(|service, cx| service.told(cx, conn, request, &reply));
            }
            Output::Link(Link::Dial(addr)) => {
                let node = addr.strip_prefix("node").unwrap().parse().unwrap();
                if !self.stage.cluster.host(node).runs() {
                    return self.tell(Input::Down("the connection was refused".to_owned()));
                }
                self.link = Some(self.stage.client(node));
                self.story.push(addr);
                self.tell(Input::Up);
            }
            Output::Link(Link::Send(id, request)) => {
                let Client { node, conn } = self.link.unwrap();
                self.stage.call(node, |service, cx| service.watch_requested(cx, (conn, id), request));
            }
            Output::Link(Link::Hangup) => {
                if let Some(Client { node, conn }) = self.link.take() {
                    self.stage.call(node, |service, _| _ = service.forget(conn));
                }
            }
            Output::Respond { response, .. } => assert_eq!(response.status, 200),
            Output::Events { conn, bytes } => {
                self.note(&bytes);
                self.call(|service, cx| service.drained(cx, conn));
            }
            Output::EndStream { bytes, .. } => self.note(&bytes),
            other => panic!("{other:?}"),
        }
    }

    fn answer(&self, request: &ClientRequest) -> ClientReply {
        let table = &self.stage.cluster.table;
        let nodes = table.members.iter().map(|(&node, member)| NodeStatus {
            node,
            addr: member.addr.clone(),
            zone: String::new(),
            state: member.state,
            health: Health::Up,
            sectors: (1, 1),
            incarnation: Incarnation(1),
            vitals: Vitals::default(),
        });
        match request {
            ClientRequest::Table { .. } => ClientReply::Table(encode_table(table)),
            ClientRequest::Status => {
                ClientReply::Status(ClusterStatus { nodes: nodes.collect(), ..Default::default() })
            }
            other => panic!("{other:?}"),
        }
    }

    fn note(&mut self, events: &[u8]) {
        for data in str::from_utf8(events).unwrap().lines().filter_map(|line| line.strip_prefix("data: ")) {
            let event: Value = serde_json::from_str(data).unwrap();
            self.story.push(event["code"].as_str().or(event["event"].as_str()).unwrap().to_owned());
        }
    }

    /// Lets time pass, and takes the story so far.
    fn pass(&mut self, ms: u64) -> Vec<String> {
        for _ in 0..ms / STEP_MS {
            self.stage.pass(STEP_MS);
            for output in std::mem::take(&mut self.stage.sent) {
                match output {
                    Output::Watched { name: (_, id), message } => self.tell(Input::Reply(id, message)),
                    // The last node has a lapse, which leaves the connections of watches alone.
                    Output::CloseUnheard(_) => {}
                    other => panic!("{other:?}"),
                }
            }
            self.call(Service::tick);
        }
        std::mem::take(&mut self.story)
    }

    /// Kills the node at which the gateway watches.
    fn kill_watched_node(&mut self) {
        self.stage.cluster.kill(self.link.unwrap().node);
        self.tell(Input::Down("the connection was reset".to_owned()));
    }
}

#[test]
fn a_manager_resumes_a_watch_once_at_each_remaining_node_and_then_ends_it() {
    let service = stage::service(ClientId(1), None);
    let mut manager = Manager { stage: Stage::new(3), service, link: None, story: Vec::new() };
    manager
        .call(|service, cx| service.asked(cx, ConnId(1), Ok(stage::request("GET /v1/watch?key=flag", ""))));
    assert_eq!(manager.pass(1000), ["node1", "deleted", "synced"]);

    // A node reports the state of a single key again. The stream then outlives the manager's patience.
    manager.kill_watched_node();
    assert_eq!(manager.pass(HTTP_WATCH_TROUBLE_MS + 1000), ["node2", "deleted"]);

    // The last node has no quorum to read the key.
    manager.kill_watched_node();
    assert_eq!(manager.pass(1000), ["node3"]);

    manager.kill_watched_node();
    assert_eq!(manager.pass(HTTP_WATCH_TROUBLE_MS + 1000), ["unavailable"]);
}
