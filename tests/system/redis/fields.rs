//! Fields of hashes that expire by the cluster's time.

use super::client::Client;
use crate::common::cluster::Cluster;
use crate::common::wait_until;

#[test]
fn a_hash_that_nobody_touches_goes_with_its_last_field() {
    // On four nodes some keys have other owners than the rest.
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let list = |suffix: &str| String::from_iter((0..300).map(|number| format!(" field{number}{suffix}")));
    assert_eq!(client.ask(&format!("HSETEX stays EX 1000 FIELDS 300{}", list(" value"))), "1");
    for copy in 0..8 {
        assert_eq!(client.ask(&format!("COPY stays copy{copy}")), "1");
        let expiry =
            |key: &str, client: &mut Client| client.ask(&format!("HPEXPIRETIME {key} FIELDS 1 field7"));
        assert_eq!(expiry(&format!("copy{copy}"), &mut client), expiry("stays", &mut client));
        client.ask(&format!("HPEXPIRE copy{copy} 50 FIELDS 300{}", list("")));
    }
    client.ask("HSET stays lasting 1");
    client.ask(&format!("HPEXPIRE stays 50 FIELDS 300{}", list("")));
    assert_eq!(client.ask("HSETEX flat PX 50 FIELDS 1 a 1"), "1");
    wait_until("the hashes are gone", || (client.ask("KEYS *") == "[\"stays\"]").then_some(()));
    assert_eq!(["HKEYS stays", "TTL stays"].map(|line| client.ask(line)), ["[\"lasting\"]", "-1"]);
}
