//! The payloads of RESTORE, which is carried out. An input is a type number and a value; the footer is added.

use bytes::Bytes;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_values::call::Call;
use gtstore_values::commands::View;
use gtstore_values::rdb::payload::seal;
use gtstore_values::reply::Reply;

/// A value of each type.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    crate::rdb::values().into_iter().map(|(number, value)| [vec![number], value].concat()).collect()
}

pub(crate) fn check(input: &[u8]) {
    // The newest versions of Redis and of Valkey.
    for version in [17, 81] {
        let mut view = View::new(1, 0, VALUE_BYTES_MAX);
        if restore(&mut view, "one", seal(input, version).into()) != Reply::OK {
            assert_eq!(view.take_changes().count(), 0, "a refused payload changes nothing");
        } else if let Reply::Bulk(payload) = run(&mut view, vec!["DUMP".into(), "one".into()]) {
            assert_eq!(restore(&mut view, "two", payload.clone()), Reply::OK);
            assert_eq!(run(&mut view, vec!["DUMP".into(), "two".into()]), Reply::Bulk(payload));
        }
    }
}

fn restore(view: &mut View<'_>, key: &'static str, payload: Bytes) -> Reply {
    run(view, vec!["RESTORE".into(), key.into(), "0".into(), payload])
}

fn run(view: &mut View<'_>, words: Vec<Bytes>) -> Reply {
    Call::parse(words).expect("a known command").run(view)
}
