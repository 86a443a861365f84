//! The messages that open a connection.

use super::op;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ClusterId, Incarnation, NodeId};
use gtstore_protocol::wire::hello::{Hello, Login, Opening, RefusalCause, Refused, Role, Server, Welcome};

pub(super) fn all() -> Vec<(&'static str, Opening)> {
    let cluster_id = ClusterId(0x1111_2222_3333_4444_5555_6666_7777_8888);
    let hello = |role| {
        let fixed = Hello::new(role, cluster_id, Incarnation(4));
        Opening::Hello(Hello { versions: (1, 2), capabilities: 5, nonce: 6, auth: 7, sent_us: 8, ..fixed })
    };
    let welcome = |server| {
        let (incarnation, capabilities, nonce) = (Incarnation(9), 10, 11);
        Opening::Welcome(Welcome { version: 1, cluster_id, server, incarnation, capabilities, nonce })
    };
    let login = |login| Opening::Login {
        hello: Hello {
            capabilities: 0x75,
            ..Hello::new(Role::Client(op().client), cluster_id, Incarnation(0))
        },
        login,
    };
    let refused = |cause| Opening::Refused(Refused { cause, text: "not here".to_owned() });
    vec![
        ("client", hello(Role::Client(op().client))),
        ("peer", hello(Role::Peer(NodeId(1)))),
        ("peer-bulk", hello(Role::PeerBulk(NodeId(2)))),
        ("member", hello(Role::Member(NodeId(3)))),
        ("manager", welcome(Server::Manager)),
        ("node", welcome(Server::Node(NodeId(8)))),
        ("version", refused(RefusalCause::Version)),
        ("cluster", refused(RefusalCause::Cluster)),
        ("auth", refused(RefusalCause::Auth)),
        ("role", refused(RefusalCause::Role)),
        ("full", refused(RefusalCause::Full)),
        ("applicant", hello(Role::Applicant)),
        ("manager", hello(Role::Manager)),
        ("password", login(Login::Password { user: "ann".to_owned(), password: Secret::new("sesame") })),
        ("token", login(Login::Token(Secret::new("ticket")))),
    ]
}
