//! Patterns, changes, encodings, and which list a server starts with.

use crate::admin::{AccessReply, AccessRequest, Change, Link, Refusal, UserEdit, UserInfo};
use crate::file::Start;
use crate::limits::FORMER_SECRETS_MAX;
use crate::{
    ADMIN, AccessList, DEFAULT_USER, Digest, Hashed, Mode, PasswordHash, Pattern, Rights, Token, User,
};
use gtstore_protocol::limits::access::{ACCESS_REQUEST_BYTES_MAX, PATTERNS_MAX};
use gtstore_protocol::limits::{CARRIED_BYTES_MAX, KEY_BYTES_MAX};
use gtstore_protocol::ring::Level;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::text::hex;
use gtstore_protocol::types::{ClusterId, NodeId, WallMs};
use gtstore_protocol::wire::client::{ClientRequest, Request};

const CLUSTER: ClusterId = ClusterId(7);
const CHEAP: (u32, u32) = (8, 1);

fn pattern(text: &str) -> Pattern {
    text.parse().unwrap()
}

fn admin() -> User {
    User::new(1, ADMIN, Rights::admin())
}

fn apply(list: &mut AccessList, change: &Change) -> Result<(), Refusal> {
    apply_as(list, &admin(), change)
}

fn apply_as(list: &mut AccessList, by: &User, change: &Change) -> Result<(), Refusal> {
    let mut changed = list.clone();
    change.apply(&mut changed, by, &[], WallMs(1000))?;
    *list = changed;
    Ok(())
}

fn ann(id: u128) -> User {
    let password = PasswordHash::new(&Secret::new("correct horse"), 5, CHEAP);
    User { password, ..User::new(id, "ann", Rights { read: vec![pattern("carts/*")], ..Rights::default() }) }
}

fn token(secret: &Secret) -> Change {
    Change::AddToken {
        digest: Digest::of(secret),
        user: "ann".into(),
        note: String::new(),
        lifetime_ms: Some(500),
    }
}

fn list_with_ann() -> AccessList {
    let mut list = AccessList::first(CLUSTER, Mode::CLOSED, 1);
    apply(&mut list, &Change::AddUser(ann(2))).unwrap();
    apply(&mut list, &token(&Token::secret([1, 2]))).unwrap();
    list
}

/// A user with the maximum number of patterns, each of the maximum length.
fn largest(id: u128) -> User {
    let patterns = vec![pattern(&format!("{}/{}", "s".repeat(64), "k".repeat(KEY_BYTES_MAX))); PATTERNS_MAX];
    User::new(id, &format!("u{id}"), Rights { read: patterns.clone(), write: patterns, roles: Vec::new() })
}

#[test]
fn a_pattern_covers_its_keys_and_no_others() {
    let keys = [("carts", "ann"), ("carts", "ann:1"), ("carts", "bob"), ("carts2", "ann"), ("", "ann:1")];
    for (text, expected) in [
        ("*", "11111"),
        ("carts/*", "11100"),
        ("carts/ann", "10000"),
        ("carts/ann:*", "01000"),
        ("*/ann:*", "01001"),
        ("default/*", "00001"),
        ("carts/\\x2a", "00000"),
        ("carts/a\\x2cb/\\xff*", "00000"),
    ] {
        let covered =
            keys.map(|(keyspace, key)| u8::from(pattern(text).covers(keyspace, key.as_bytes())).to_string());
        assert_eq!((covered.concat().as_str(), pattern(text).to_string().as_str()), (expected, text));
    }
    assert!(pattern("carts/ann:*").covers_prefix("carts", b"ann:1"));
    assert!(
        !pattern("carts/ann:*").covers_prefix("carts", b"ann")
            && !pattern("carts/ann").covers_prefix("carts", b"ann")
    );
    for wrong in ["", "carts", "carts/", "/*", "ca*/x", "carts/*x", "carts/**"] {
        assert!(wrong.parse::<Pattern>().is_err(), "{wrong}");
    }
}

#[test]
fn only_the_right_password_matches_and_no_secret_is_printed() {
    let hash = ann(2).password.unwrap();
    let is_right = |text| hash.verify(&Secret::new(text), &mut Default::default());
    assert!(is_right("correct horse") && !is_right("correct horsf"));
    assert_ne!(PasswordHash::new(&Secret::new("correct horse"), 6, CHEAP), Some(hash));
    assert!(format!("{hash:?}").contains("Digest(..)"));
    assert_eq!(Change::AddUser(ann(2)).words().1, "ann; read carts/*; write none; roles none; password set");
}

#[test]
fn a_token_ends_with_its_time_its_revocation_and_its_user() {
    let (list, secret) = (list_with_ann(), Token::secret([1, 2]));
    assert!(Token::is_like(&secret) && list.token(&Digest::of(&secret), WallMs(1499)).is_some());
    assert!(
        list.token(&Digest::of(&secret), WallMs(1500)).is_none()
            && list.token(&Digest::of(&Token::secret([1, 3])), WallMs(0)).is_none()
    );
    let revoke = vec![Change::RevokeToken(Digest::of(&secret).id())];
    for changes in [revoke, vec![Change::DropUser("ann".into()), Change::AddUser(ann(3))]] {
        let mut list = list.clone();
        changes.iter().for_each(|change| apply(&mut list, change).unwrap());
        assert!(list.token(&Digest::of(&secret), WallMs(1000)).is_none());
    }
}

#[test]
fn a_repeated_addition_changes_nothing_but_another_of_the_same_name_is_refused() {
    let mut list = list_with_ann();
    apply(&mut list, &Change::AddUser(ann(2))).unwrap();
    apply(&mut list, &token(&Token::secret([1, 2]))).unwrap();
    assert_eq!(list, list_with_ann());
    assert!(matches!(apply(&mut list, &Change::AddUser(ann(3))), Err(Refusal::Conflict(_))));
}

#[test]
fn only_another_administrator_removes_one_and_nobody_removes_the_first() {
    let mut list = list_with_ann();
    let roles = |name: &str, roles| Change::SetUser {
        name: name.into(),
        edit: UserEdit { roles, ..UserEdit::default() },
    };
    apply(&mut list, &roles("ann", Some(Rights::admin().roles))).unwrap();
    let ann = User::clone(list.user("ann").unwrap());
    for name in [ADMIN, "ann"] {
        assert!(apply_as(&mut list, &ann, &Change::DropUser(name.into())).is_err());
        assert!(apply_as(&mut list, &ann, &roles(name, Some(Vec::new()))).is_err());
    }
    apply(&mut list, &roles("ann", Some(Vec::new()))).unwrap();
    let undo = roles("ann", Some(Rights::admin().roles));
    assert!(matches!(apply_as(&mut list, &ann, &undo), Err(Refusal::NotYet(_))));
}

#[test]
fn closing_locks_no_node_out_unless_it_is_forced() {
    for (link, is_forced, closes) in [
        (Link::Plain, false, false),
        (Link::Away, false, false),
        (Link::Plain, true, true),
        (Link::Certified(None), false, true),
    ] {
        let mut list = AccessList::first(CLUSTER, Mode::Mixed, 1);
        let closed = Change::Close { allows_plain: false, is_forced }.apply(
            &mut list,
            &admin(),
            &[(NodeId(1), link)],
            WallMs(0),
        );
        assert_eq!((closed.is_ok(), list.mode.is_closed()), (closes, closes), "{link:?}");
    }
}

#[test]
fn a_full_list_fits_a_reply_and_still_drops_users() {
    let mut list = list_with_ann();
    let refused = (10..).find(|&id| apply(&mut list, &Change::AddUser(largest(id))).is_err()).unwrap();
    let users: Vec<UserInfo> = list.users.iter().map(|user| user.as_ref().into()).collect();
    assert!(
        refused > 20
            && gtstore_protocol::wire::field::encode(&AccessReply::Users(users)).len() < CARRIED_BYTES_MAX
    );
    apply(&mut list, &Change::DropUser("ann".into())).unwrap();
}

#[test]
fn a_request_is_read_as_written_and_a_costly_hash_is_not() {
    let request = AccessRequest::Change(Change::AddUser(largest(1)));
    let ClientRequest::Dump { prefix, .. } = request.message() else { panic!("another message") };
    assert!(prefix.len() <= ACCESS_REQUEST_BYTES_MAX);
    assert_eq!(Request::at_node(&request.message()), Request::Access(&prefix));
    assert_eq!(AccessRequest::decode(&prefix), Ok(request));
    let costly = PasswordHash::new(&Secret::new("correct horse"), 5, (8, 5)).unwrap();
    assert!(
        AccessRequest::decode(&gtstore_protocol::wire::field::encode(&AccessRequest::OwnPassword(costly)))
            .is_err()
    );
}

#[test]
fn the_file_keeps_its_format_and_any_damage_is_noticed() {
    let file = list_with_ann().to_file();
    // Stored files must stay readable: a new layout needs a new magic.
    assert_eq!((file.len(), hex(&file[file.len() - 4..]).as_str()), (307, "e04f085d"));
    assert_eq!(AccessList::from_file(&file), Ok(list_with_ann()));
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 1;
        assert!(
            AccessList::from_file(&damaged).is_err() && AccessList::from_file(&file[..at]).is_err(),
            "{at}"
        );
    }
}

#[test]
fn a_server_starts_closed_unless_its_directory_says_otherwise() {
    let word = |list: Result<AccessList, String>| match list {
        Ok(list) if list.is_awaited() => "awaited",
        Ok(list) => list.mode.name(),
        Err(_) => "refused",
    };
    let of = |mode| Some(AccessList::first(CLUSTER, mode, 1));
    let foreign = Some(AccessList::first(ClusterId(8), Mode::CLOSED, 1));
    // Each row has the stored list, whether `--tls` is given, and the expected mode of a node, of a manager with
    // members, and of a manager without members.
    for (stored, has_tls, expected) in [
        (None, false, ["open", "open", "open"]),
        (None, true, ["awaited", "awaited", "closed"]),
        (of(Mode::Open), true, ["awaited", "mixed", "closed"]),
        (of(Mode::Mixed), false, ["open", "open", "open"]),
        (of(Mode::Mixed), true, ["mixed", "mixed", "mixed"]),
        (of(Mode::CLOSED), false, ["refused", "refused", "refused"]),
        (of(Mode::CLOSED), true, ["closed", "closed", "closed"]),
        (foreign, true, ["closed", "refused", "refused"]),
    ] {
        let manager = |has_members| {
            word(AccessList::for_manager(
                stored.clone(),
                Start { cluster_id: CLUSTER, level: Level::NEWEST, has_members, has_tls, author: 2 },
            ))
        };
        let found = [word(AccessList::for_node(stored.clone(), has_tls)), manager(true), manager(false)];
        assert_eq!(found, expected, "{stored:?}, --tls {has_tls}");
    }
}

#[test]
fn the_list_remembers_the_latest_passwords_of_default_and_knows_when_it_has_forgotten_one() {
    let founded = |level| {
        let start = Start { cluster_id: CLUSTER, level, has_members: false, has_tls: true, author: 1 };
        AccessList::for_manager(None, start).unwrap()
    };
    assert_eq!(founded(Level::TWELVE).former, None);
    let (mut list, mut had) = (founded(Level::THIRTEEN), Vec::new());
    for id in 0..=FORMER_SECRETS_MAX as u128 {
        assert!(list.former.as_ref().is_some_and(|former| former.is_whole && former.secrets == had));
        let password = PasswordHash::new(&Secret::new("correct horse"), id, CHEAP);
        let user = User { password, ..User::new(id, DEFAULT_USER, Rights::default()) };
        for change in [Change::AddUser(user), Change::DropUser(DEFAULT_USER.into())] {
            let before = list.file_secrets();
            apply(&mut list, &change).unwrap();
            list.note_former(before);
        }
        had.extend(password.map(Hashed::Password));
    }
    assert!(list.former.as_ref().is_some_and(|former| !former.is_whole && former.secrets == had[1..]));
    assert_eq!(AccessList::from_file(&list.to_file()), Ok(list));
}
