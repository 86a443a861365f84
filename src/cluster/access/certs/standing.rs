//! Standing invitations: those with which a node that has lost its key gets a certificate again.
//!
//! Like every invitation for several nodes, a standing one has a record for each node, here called a place. A place is
//! taken while the holder that got it is on record. A new key under that holder's name takes the place over, and the
//! holder is revoked. So the invitation never has more valid holders than places.

use super::ledger::{Grant, Ledger};
use crate::limits::REVOKED_BY_STANDING_MAX;
use gtstore_protocol::certificate::{Fingerprint, Holder};
use gtstore_protocol::limits::certs::{COMMON_NAME_BYTES_MAX, HOSTS_MAX};
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::certs::{Invited, Issued, SHARED_NAME, Terms};

impl Ledger {
    /// Records a standing invitation for `count` nodes. The name in `terms` is the pattern of their names.
    ///
    /// # Errors
    /// As for [`invite_nodes`](Self::invite_nodes), or the pattern is invalid.
    pub fn invite_standing(
        &mut self,
        (digest, count): (Fingerprint, u16),
        terms: &Terms,
        expires: WallMs,
        now: WallMs,
    ) -> Result<(), String> {
        check_pattern(&terms.name)?;
        if terms.hosts.len() >= HOSTS_MAX {
            return Err(format!("a standing invitation has fewer than {HOSTS_MAX} host names"));
        }
        let place = Self::place_for((digest, count), terms.clone(), expires)?;
        self.add_invited(&place.standing_for(&terms.name), count.into(), now)
    }

    /// The holder that is revoked when this grant is recorded: the one that has its name from the same standing
    /// invitation.
    #[must_use]
    pub fn predecessor(&self, grant: &Grant) -> Option<Holder> {
        let tenant = self.tenant(&self.invited[self.place_of(grant)?])?;
        (tenant.holder != grant.holder).then_some(tenant.holder)
    }

    /// Checks that a standing invitation admits the node of this grant.
    pub(super) fn check_standing(&self, pattern: &str, grant: &Grant, now: WallMs) -> Result<(), String> {
        let name = &grant.terms.name;
        if !fits(pattern, name) {
            return Err(format!("the invitation is for nodes named '{pattern}', and this one is '{name}'"));
        }
        if self.place_of(grant).is_none() {
            return Err(format!(
                "all places of the invitation for '{pattern}' are taken by other names. Revoke the certificate of a \
                 node that is gone, or make an invitation for more nodes"
            ));
        }
        let in_force = self.revoked.iter().filter(|revoked| revoked.ends.is_none_or(|ends| ends >= now));
        if self.predecessor(grant).is_some() && in_force.count() >= REVOKED_BY_STANDING_MAX {
            return Err(format!(
                "{REVOKED_BY_STANDING_MAX} revocations are in force, so '{name}' needs an invitation of its own"
            ));
        }
        Ok(())
    }

    /// The index of the place that a grant gets: that of its name, or else a free one. `None` if there is none, or the
    /// grant is not from a standing invitation.
    pub(super) fn place_of(&self, grant: &Grant) -> Option<usize> {
        let is_its = |place: &Invited| place.pattern().is_some() && Some(place.holder()) == grant.invitation;
        let places = || self.invited.iter().enumerate().filter(|(_, place)| is_its(place));
        let own =
            places().find(|(_, place)| self.tenant(place).is_some_and(|it| it.name == grant.terms.name));
        own.or_else(|| places().find(|(_, place)| self.tenant(place).is_none())).map(|(at, _)| at)
    }

    /// The holder that has this place, unless it was revoked.
    pub(super) fn tenant(&self, place: &Invited) -> Option<&Issued> {
        self.holder(place.holder_for(place.used_by?))
    }
}

/// Checks the pattern of a standing invitation.
///
/// # Errors
/// The rule that it breaks.
pub fn check_pattern(pattern: &str) -> Result<(), String> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-_*".contains(&byte);
    let is_short = (1..=COMMON_NAME_BYTES_MAX).contains(&pattern.len());
    if is_short && pattern != SHARED_NAME && pattern.bytes().all(is_plain) && pattern.matches('*').count() < 2
    {
        return Ok(());
    }
    Err(format!(
        "a pattern is a node's name with at most one '*', as in 'db*': up to {COMMON_NAME_BYTES_MAX} small letters, \
         digits, '.', '-' and '_'"
    ))
}

fn fits(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((head, tail)) => name.strip_prefix(head).is_some_and(|rest| rest.ends_with(tail)),
        None => name == pattern,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::Invitation;
    use gtstore_protocol::limits::certs::DAY_MS;
    use gtstore_protocol::wire::certs::Application;
    use gtstore_protocol::wire::field::{decode, encode};

    const NOW: WallMs = WallMs(1_800_000_000_000);

    fn invitation() -> Invitation {
        Invitation::new(true, Fingerprint([7; 32]), Vec::new(), [1; 32])
    }

    /// A ledger with a standing invitation for two nodes named `db*`, as it is read from a file.
    fn ledger() -> Ledger {
        let (name, hosts) = ("db*".to_owned(), vec!["all.example".to_owned()]);
        let (terms, mut ledger) =
            (Terms { name, is_member: true, hosts, valid_ms: DAY_MS }, Ledger::default());
        ledger.invite_standing((invitation().digest(), 2), &terms, WallMs(NOW.0 + DAY_MS), NOW).unwrap();
        decode(encode(&ledger)).unwrap()
    }

    fn join(ledger: &mut Ledger, name: &str, key: u8) -> Result<Grant, String> {
        let application = Application {
            invitation: Some(invitation().secret().clone()),
            is_member: true,
            hosts: Vec::new(),
            public_key: vec![key; 65].into(),
            name: Some(name.to_owned()),
        };
        ledger.grant(&application, None, NOW)
    }

    #[test]
    fn a_new_key_under_an_old_name_revokes_its_predecessor_and_no_other() {
        let mut ledger = ledger();
        let [first, other] =
            [("db1", 1), ("db2", 2)].map(|(name, key)| join(&mut ledger, name, key).unwrap());
        assert_eq!(first.terms.hosts, ["all.example"]);
        let second = join(&mut ledger, "db1", 3).unwrap();
        assert_eq!(join(&mut ledger, "db1", 3).as_ref(), Ok(&second), "the reply was lost");
        assert!(join(&mut ledger, "db1", 1).unwrap_err().contains("revoked"), "a late repeat");
        assert_eq!([first, other, second].map(|it| ledger.is_revoked(it.holder)), [true, false, false]);
    }

    #[test]
    fn it_admits_only_as_many_names_as_it_has_places_and_only_those_that_fit() {
        let mut ledger = ledger();
        assert!(join(&mut ledger, "web1", 1).unwrap_err().contains("named 'db*'"));
        let [first, _] = [("db1", 1), ("db2", 2)].map(|(name, key)| join(&mut ledger, name, key).unwrap());
        assert!(join(&mut ledger, "db3", 3).unwrap_err().contains("are taken"));
        assert_eq!(ledger.reply(None, NOW).invited.len(), 2, "it is listed while it is full");
        ledger.revoke(first.holder, NOW).unwrap();
        let third = join(&mut ledger, "db3", 3).unwrap();
        ledger.revoke(invitation().holder(), NOW).unwrap();
        assert!(join(&mut ledger, "db3", 4).unwrap_err().contains("revoked"));
        assert!(ledger.is_recorded(third.holder));
    }

    #[test]
    fn it_leaves_room_for_an_operators_revocations() {
        let mut ledger = ledger();
        join(&mut ledger, "db1", 1).unwrap();
        (0..REVOKED_BY_STANDING_MAX).for_each(|id| ledger.revoke(Holder(id as u128), NOW).unwrap());
        assert!(join(&mut ledger, "db1", 2).unwrap_err().contains("revocations are in force"));
        ledger.revoke(invitation().holder(), NOW).unwrap();
    }

    #[test]
    fn a_pattern_has_one_star_at_most() {
        assert!(["", "a**", "DB*", "a b", "nodes"].iter().all(|pattern| check_pattern(pattern).is_err()));
        assert!(fits("db*-7402", "db1-7402") && fits("db1", "db1") && fits("*", "db1"));
        assert!(!fits("db1", "db11") && !fits("ab*ba", "aba"));
    }
}
