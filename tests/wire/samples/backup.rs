//! What a backup and a node say to each other.

use super::*;
use gtstore_protocol::wire::backup::{BackupRefusal, Keys, Page, ShardCopy};

const CUT: u128 = 0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10;
const PLACE: Place = Place { keyspace: KeyspaceId(0x2001), sector: SectorId(7), conf_epoch: Epoch(9) };

pub(super) fn requests() -> Vec<(&'static str, BackupRequest)> {
    let read = |keys| BackupRequest::Read { cut: CUT, place: PLACE, keys };
    vec![
        ("", BackupRequest::Greet),
        ("", BackupRequest::Hold { cut: CUT, ms: 100 }),
        ("", BackupRequest::Mark { cut: CUT }),
        ("", BackupRequest::Check { cut: CUT }),
        ("", BackupRequest::Release { cut: CUT }),
        ("first", read(Keys::After(None))),
        ("pages", read(Keys::PagesAfter(Some("key".into())))),
        ("only", read(Keys::Only("key".into()))),
        ("", BackupRequest::End { cut: CUT, taken: Some(WallMs(5)) }),
    ]
}

pub(super) fn replies() -> Vec<(&'static str, BackupReply)> {
    let sibling =
        Sibling { dot: dot(1, 2), stamp: Stamp(3), expiry: None, content: Content::Value("value".into()) };
    let objects = vec![("key".into(), Object::from_parts(VersionVector::default(), vec![sibling]))];
    let copies = [Some(4), None].map(|root| ShardCopy { place: PLACE, root });
    vec![
        ("", BackupReply::Time(WallMs(5))),
        ("", BackupReply::Done),
        ("", BackupReply::Unchanged(copies.to_vec())),
        (
            "",
            BackupReply::Page(Page {
                objects,
                sum: 6,
                last: Some("last".into()),
                fence: Fence(7),
                vouches: true,
            }),
        ),
        ("", BackupReply::Refused(BackupRefusal::Unpinned)),
    ]
}
