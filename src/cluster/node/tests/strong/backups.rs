//! Which snapshots of strong shards a backup may rely on.

use super::*;
use crate::io::Input;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::backup::{BackupReply, BackupRequest};

fn ask(cluster: &mut Cluster, message: BackupRequest) -> BackupReply {
    cluster.tell(1, Input::Backup { conn: ConnId(60), request: RequestId(1), message });
    cluster.backup.take().unwrap()
}

#[test]
fn a_snapshot_does_not_count_if_its_shard_has_changed_before_the_check() {
    shows(Mutant::TrustHold, ["counts", "is spoilt"], ["counts", "counts"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        [(1, None), (2, Some("b"))].map(|(cut, written)| {
            assert_eq!(ask(&mut cluster, BackupRequest::Hold { cut, ms: 10 }), BackupReply::Done);
            assert_eq!(ask(&mut cluster, BackupRequest::Mark { cut }), BackupReply::Done);
            cluster.pass(20);
            if let Some(value) = written {
                cluster.put(1, value);
            }
            let reply = ask(&mut cluster, BackupRequest::Check { cut });
            let BackupReply::Unchanged(copies) = reply else { panic!("{reply:?}") };
            if copies.iter().all(|copy| copy.root.is_some()) { "counts" } else { "is spoilt" }.to_owned()
        })
    });
}
