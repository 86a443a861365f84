//! What an applicant and the manager say to each other.

use super::*;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::certs::Application;

pub(super) fn applying() -> Vec<(&'static str, Applying)> {
    let (hosts, public_key) = (vec!["n1.example".to_owned()], Bytes::from_static(b"point"));
    let join = Application {
        invitation: Some(Secret::new("ticket")),
        is_member: true,
        hosts,
        public_key,
        name: None,
    };
    let renew = Application { invitation: None, is_member: false, hosts: Vec::new(), ..join.clone() };
    vec![
        ("join", Applying::Apply(join)),
        ("renew", Applying::Apply(renew)),
        ("", Applying::Issued { certificate: "own".to_owned(), authorities: "trusted".to_owned() }),
        ("", Applying::Refused { text: "not now".to_owned(), may_pass: true }),
    ]
}
