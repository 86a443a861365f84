//! Rejects calls that no server could accept, before they are sent.
//!
//! A server closes the connection on a message over a cap of the protocol. The client would take that for a
//! server failure, and lose the other calls on that connection too.

use crate::client::error::{Error, ErrorKind, Intent};
use crate::client::io::{Call, Item};
use crate::limits::{KEYSPACE_NAME_BYTES_MAX, MEMBERS_MAX, VALUE_BYTES_MAX};
use crate::wire::client::{ClientRequest, Command, Payload, Provenance, Rejection};

/// Refuses a call that no server could take.
///
/// # Errors
/// The error that a server's refusal would have caused.
pub(super) fn check(call: &Call) -> Result<(), Error> {
    let (intent, broken) = match call {
        Call::Get { item } => (Intent::Read, over_limit(item, 0)),
        Call::Put { item, value, .. } if Payload::of(item.quorum, Some(value)).needs_strong() => {
            // An encoded command may be slightly longer than the limit on values, so its length alone does not show
            // whether the value inside is too long. Decoding the command does.
            let fits = value.len() <= VALUE_BYTES_MAX
                || (value.len() <= Command::bytes_max(value) && Command::decode(value.clone()).is_ok());
            (Intent::WriteUnapplied, over_limit(item, if fits { 0 } else { value.len() }))
        }
        Call::Put { item, value, .. } => (Intent::WriteUnapplied, over_limit(item, value.len())),
        Call::Delete { item, .. } => (Intent::WriteUnapplied, over_limit(item, 0)),
        Call::Ask { request, .. } => return check_question(request),
    };
    broken.map_or(Ok(()), |reason| Err(Error::refused(intent, reason, &Provenance::default())))
}

fn over_limit(item: &Item, value_bytes: usize) -> Option<Rejection> {
    let too_large = Rejection::ValueTooLarge { max: VALUE_BYTES_MAX as u32 };
    Rejection::of_key(&item.keyspace, &item.key).or((value_bytes > VALUE_BYTES_MAX).then_some(too_large))
}

fn check_question(request: &ClientRequest) -> Result<(), Error> {
    let name = match request {
        ClientRequest::Faults { drop_from } if drop_from.len() > MEMBERS_MAX => {
            let text = format!("a cluster has at most {MEMBERS_MAX} nodes to drop messages from");
            return Err(Error::new(ErrorKind::Refused, text));
        }
        ClientRequest::CreateKeyspace { name, .. } | ClientRequest::Dump { keyspace: name, .. } => name,
        // A catch-all arm is safe here: `ClientRequest` is part of the stable API, and gains no variants.
        _ => return Ok(()),
    };
    if name.len() > KEYSPACE_NAME_BYTES_MAX {
        let text = format!("a keyspace name has at most {KEYSPACE_NAME_BYTES_MAX} bytes");
        return Err(Error::new(ErrorKind::Refused, text));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::KEY_BYTES_MAX;
    use bytes::Bytes;

    fn put(keyspace: usize, key: usize, value: usize) -> Call {
        let item = Item::new(&"n".repeat(keyspace), vec![b'k'; key]);
        Call::Put { item, value: Bytes::from(vec![b'v'; value]), context: None }
    }

    #[test]
    fn a_command_carries_a_value_up_to_the_same_limit() {
        use crate::wire::client::{Action, Condition};
        let put = |bytes| {
            Command::new(Condition::Version(u64::MAX), Action::Put(vec![0; bytes].into()))
                .call(Item::new("", "k"))
        };
        assert_eq!(check(&put(VALUE_BYTES_MAX)), Ok(()));
        assert!(check(&put(VALUE_BYTES_MAX + 1)).unwrap_err().text.contains("limit of 1048576 bytes"));
    }

    #[test]
    fn what_is_at_every_limit_is_sent_and_what_is_over_one_is_not() {
        let at = (KEYSPACE_NAME_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX);
        assert_eq!(check(&put(at.0, at.1, at.2)), Ok(()));
        for (call, said) in [
            (put(at.0 + 1, at.1, at.2), "no such keyspace"),
            (put(at.0, 0, at.2), "the key is empty"),
            (put(at.0, at.1 + 1, at.2), "limit of 1024 bytes"),
            (put(at.0, at.1, at.2 + 1), "limit of 1048576 bytes"),
        ] {
            let error = check(&call).unwrap_err();
            assert_eq!(error.kind, ErrorKind::Usage);
            assert!(error.text.contains(said), "{error}");
        }
    }
}
