//! What an operator and a server say to each other.

use super::*;
use gtstore_protocol::ring::{DatabaseOptions, Placement};
use gtstore_protocol::wire::operator::{AuditCursor, AuditPage, Diagnostics, Kept, Release, Trail, Warning};

const CURSOR: Option<AuditCursor> = Some(AuditCursor { file: 3, offset: 4 });

pub(super) fn requests() -> Vec<(&'static str, OperatorRequest)> {
    vec![
        ("", OperatorRequest::Release),
        ("", OperatorRequest::RoundTrips),
        ("", OperatorRequest::FinishUpgrade { level: Level(10), kept: None }),
        ("keeping", OperatorRequest::FinishUpgrade { level: Level(10), kept: Some(Kept::Durability) }),
        ("", OperatorRequest::Audit { trail: Trail::Refusals, since: WallMs(5), after: CURSOR }),
        ("", OperatorRequest::Diagnostics),
        ("", OperatorRequest::Survivor),
        ("", OperatorRequest::DatabaseOptions),
    ]
}

pub(super) fn replies() -> Vec<(&'static str, OperatorReply)> {
    let release = Release { version: "1.2.3".into(), level_max: Level(10), level: Level(9) };
    let warnings = vec![Warning { source: "node:7".into(), count: 2, last: WallMs(5) }];
    let diagnostics = Diagnostics { platform: "linux".into(), settings: "rep = 3".into(), warnings };
    let options = DatabaseOptions { durability: Durability::Os, placement: Placement::Together };
    vec![
        ("", OperatorReply::Release(release)),
        ("", OperatorReply::RoundTrips(vec![(NodeId(2), 250)])),
        ("", OperatorReply::Audit(AuditPage { lines: "{}\n".into(), next: CURSOR, has_gap: true })),
        ("", OperatorReply::Diagnostics(diagnostics)),
        ("", OperatorReply::Survivor("db4".into())),
        ("", OperatorReply::DatabaseOptions(options)),
    ]
}
