//! The part of the access list that records invitations, holders of certificates, and revocations.
//!
//! ```text
//! invite --> invited --join--> issued <--renew
//!               |                |
//!               +---- revoke ----+--> revoked
//! ```
//! An invitation for several nodes is one record for each, so a use is counted by the same write that records its
//! certificate. Each node is a holder of its own, which outlasts the invitation. `standing` has the rules of
//! invitations that may be used again.
//!
//! A certificate need not be recorded to be valid: `certs init` and other CAs sign without the manager. Expired holders
//! and revocations are removed only to make room, so that a clock that jumps ahead revives nothing.

use super::invitation::digest_of;
use crate::limits::{DROPPED_MAX, USER_RENEWALS_PER_DAY_MAX};
use crate::user::ADMIN;
use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder, Lapse, MANAGER_NAME, MEMBER_NAME};
use gtstore_protocol::limits::certs::{
    AUTHORITY_VALID_MS, BACKDATE_MS, COMMON_NAME_BYTES_MAX, DAY_MS, HOLDERS_MAX, HOST_BYTES_MAX, HOSTS_MAX,
    INVITATIONS_MAX, INVITED_NODES_MAX, VALID_MS_MIN,
};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::certs::{
    Application, CertsReply, Invited, Issued, Name, Revoked, SHARED_NAME, Terms,
};
use gtstore_protocol::wire::field::{List, Plain};
use gtstore_protocol::wire::layout::structs;
use rustls_pki_types::ServerName;

/// The records about certificates.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Ledger {
    pub(super) invited: Vec<Invited>,
    issued: Vec<Issued>,
    pub(super) revoked: Vec<Revoked>,
    /// The names of dropped users, and when each was last dropped. The earliest comes first.
    dropped: Vec<(String, WallMs)>,
}

structs! {
    Ledger {
        invited: List<INVITATIONS_MAX>, issued: List<HOLDERS_MAX>, revoked: List<HOLDERS_MAX>,
        dropped: List<DROPPED_MAX, (Name, Plain)>,
    }
}

/// A certificate that may be signed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Grant {
    pub holder: Holder,
    /// The contents of the certificate that an administrator has chosen.
    pub terms: Terms,
    /// The further host names that the server itself has asked for.
    pub own_hosts: Vec<String>,
    /// The id of the invitation that is being used; `None` for a renewal.
    pub invitation: Option<Holder>,
}

impl Grant {
    /// The successor of a certificate: the same holder, names and lifetime. `None` if another CA has issued it.
    #[must_use]
    pub fn after(old: &Certificate) -> Option<Self> {
        let valid_ms = old.ends.0.saturating_sub(old.begins.0).saturating_sub(BACKDATE_MS);
        let terms = Terms {
            name: old.name.clone(),
            is_member: old.is_member,
            hosts: old.hosts.iter().filter(|host| !old.own_hosts.contains(host)).cloned().collect(),
            valid_ms: valid_ms.clamp(VALID_MS_MIN, AUTHORITY_VALID_MS),
        };
        Some(Self { holder: old.holder?, terms, own_hosts: old.own_hosts.clone(), invitation: None })
    }

    /// Sets the host names that a server has requested for its own certificate to the valid ones in `asked`. Nothing
    /// changes if `asked` is empty, or if the certificate is for a user.
    #[must_use]
    pub fn with_own_hosts(mut self, asked: &[String]) -> Self {
        if self.terms.is_member && !asked.is_empty() {
            self.own_hosts.clear();
            for host in asked.iter().filter(|host| check_host(host).is_ok()).take(HOSTS_MAX) {
                // A certificate lists the hosts that an administrator chose and those that the server requested, with
                // `MEMBER_NAME` as the separator between them. So a server may not request that name. Nor may it
                // request `MANAGER_NAME`, which marks a manager's certificate.
                let is_known = self.terms.hosts.contains(host) || self.own_hosts.contains(host);
                if !is_known
                    && ![MEMBER_NAME, MANAGER_NAME].iter().any(|name| host.eq_ignore_ascii_case(name))
                {
                    self.own_hosts.push(host.clone());
                }
            }
        }
        self
    }

    /// When the certificate ends if it is signed now. Certificates count whole seconds.
    #[must_use]
    pub fn ends(&self, now: WallMs) -> WallMs {
        WallMs((now.0 / 1000 + self.terms.valid_ms / 1000) * 1000)
    }
}

impl Ledger {
    /// Records an invitation that works until `expires`.
    ///
    /// # Errors
    /// No certificate can say this, or there are too many invitations.
    pub fn invite(
        &mut self,
        digest: Fingerprint,
        terms: Terms,
        expires: WallMs,
        now: WallMs,
    ) -> Result<(), String> {
        check_terms(&terms)?;
        self.add_invited(&Invited { digest, terms, expires, used_by: None }, 1, now)
    }

    /// Records an invitation for `count` nodes, each of which names itself. The name in `terms` is ignored.
    ///
    /// # Errors
    /// As for [`invite`](Self::invite).
    pub fn invite_nodes(
        &mut self,
        (digest, count): (Fingerprint, u16),
        terms: Terms,
        expires: WallMs,
        now: WallMs,
    ) -> Result<(), String> {
        self.add_invited(&Self::place_for((digest, count), terms, expires)?, count.into(), now)
    }

    /// Builds the record of an invitation that `count` nodes may use. The caller stores one copy of it for each node.
    pub(super) fn place_for(
        (digest, count): (Fingerprint, u16),
        terms: Terms,
        expires: WallMs,
    ) -> Result<Invited, String> {
        if !terms.is_member || !(1..=INVITED_NODES_MAX).contains(&count) {
            return Err(format!("such an invitation is for 1 to {INVITED_NODES_MAX} nodes"));
        }
        check_terms(&Terms { name: SHARED_NAME.to_owned(), ..terms.clone() })?;
        let terms = Terms { name: String::new(), ..terms };
        Ok(Invited { digest, terms, expires, used_by: None })
    }

    pub(super) fn add_invited(&mut self, new: &Invited, count: usize, now: WallMs) -> Result<(), String> {
        if self.invited.iter().any(|invited| invited.digest == new.digest) {
            return Ok(());
        }
        self.invited.retain(|invited| invited.expires > now);
        if self.invited.len() + count > INVITATIONS_MAX {
            return Err(format!(
                "{} invitations have not expired yet, and {INVITATIONS_MAX} is the limit. One for several nodes counts \
                 for each",
                self.invited.len()
            ));
        }
        self.invited.extend(std::iter::repeat_n(new, count).cloned());
        Ok(())
    }

    /// Decides on an application, records the certificate, and uses the invitation up.
    ///
    /// # Errors
    /// As for [`decide`](Self::decide), or there are too many holders. The invitation can then still be used.
    pub fn grant(
        &mut self,
        application: &Application,
        shown: Option<&Certificate>,
        now: WallMs,
    ) -> Result<Grant, String> {
        let grant = self.decide(application, shown, now)?;
        let (place, predecessor) = (self.place_of(&grant), self.predecessor(&grant));
        let (issued, today) = (self.record(&grant, grant.ends(now), now)?, now.0 / DAY_MS);
        let before = if issued.signed.0 == today { issued.signed.1 } else { 0 };
        (issued.signed, issued.must_renew) = ((today, before.saturating_add(1)), false);
        let (id, key) = (grant.invitation.unwrap_or(grant.holder), Fingerprint::of(&application.public_key));
        // An invitation for several nodes has one record for each, and they are used in order. So if this key applies
        // again, the record that it has used is found before any free one.
        let is_its =
            |invited: &&mut Invited| invited.holder() == id && invited.used_by.is_none_or(|it| it == key);
        let used = match place {
            Some(at) => self.invited.get_mut(at),
            None => self.invited.iter_mut().find(is_its),
        };
        if let Some(invited) = used {
            invited.used_by = Some(key);
        }
        if let Some(holder) = predecessor {
            self.revoke(holder, now)?;
        }
        Ok(grant)
    }

    /// Records a certificate that `certs init` has signed, unless it is refused or there is no room.
    pub fn adopt(&mut self, certificate: &Certificate, now: WallMs) {
        let Some(grant) = Grant::after(certificate).filter(|_| self.refusal(certificate).is_none()) else {
            return;
        };
        let is_later = self.holder(grant.holder).is_some_and(|issued| issued.ends < certificate.ends);
        if let Ok(issued) = self.record(&grant, certificate.ends, now)
            && is_later
        {
            // This certificate replaces the last one that the manager signed, so `was_signed_behind` must not match
            // that.
            issued.signed = (0, 0);
        }
    }

    fn record(&mut self, grant: &Grant, ends: WallMs, now: WallMs) -> Result<&mut Issued, String> {
        check_terms(&grant.terms)?;
        if self.holder(grant.holder).is_none()
            && has_room(&mut self.issued, HOLDERS_MAX, |issued| issued.ends < now)
        {
            let Terms { name, is_member, .. } = grant.terms.clone();
            self.issued.push(Issued {
                holder: grant.holder,
                name,
                is_member,
                ends,
                must_renew: false,
                signed: (0, 0),
            });
        }
        let issued = self.issued.iter_mut().find(|issued| issued.holder == grant.holder);
        let issued =
            issued.ok_or_else(|| format!("{HOLDERS_MAX} holders have certificates, which is the limit"))?;
        issued.ends = issued.ends.max(ends);
        Ok(issued)
    }

    /// Asks every server whose certificate has not ended to renew it.
    pub fn ask_to_renew(&mut self, now: WallMs) {
        for issued in &mut self.issued {
            issued.must_renew = issued.is_member && issued.ends > now;
        }
    }

    /// Revokes certificates, known or not, or an invitation.
    ///
    /// # Errors
    /// There are too many revocations.
    pub fn revoke(&mut self, id: Holder, now: WallMs) -> Result<(), String> {
        if self.is_revoked(id) {
            return Ok(());
        }
        if !has_room(&mut self.revoked, HOLDERS_MAX, |revoked| revoked.ends.is_some_and(|ends| ends < now)) {
            return Err(format!(
                "{HOLDERS_MAX} revocations are in force, which is the limit: replace the CA"
            ));
        }
        let invited = self.invited.extract_if(.., |invited| invited.holder() == id).last();
        let issued = self.issued.extract_if(.., |issued| issued.holder == id).last();
        let (name, ends) = match (issued, invited) {
            (Some(issued), _) => (issued.name, Some(issued.ends)),
            (None, Some(invited)) => (invited.name().to_owned(), Some(invited.expires)),
            (None, None) => (String::new(), None),
        };
        self.revoked.push(Revoked { id, name, ends });
        Ok(())
    }

    /// Invalidates the invitations and certificates of a user who is being dropped. They stay invalid even if a new
    /// user is later created with the same name.
    pub fn drop_user(&mut self, name: &str, now: WallMs) {
        self.invited.retain(|invited| invited.terms.is_member || invited.terms.name != name);
        self.issued.retain(|issued| issued.is_member || issued.name != name);
        self.dropped.retain(|(dropped, _)| dropped != name);
        if self.dropped.len() >= DROPPED_MAX {
            self.dropped.remove(0);
        }
        if name.len() <= COMMON_NAME_BYTES_MAX {
            self.dropped.push((name.to_owned(), now));
        }
    }

    /// The certificate that an application is entitled to. `shown` is that of the applicant's connection.
    ///
    /// # Errors
    /// Why it gets none.
    pub fn decide(
        &self,
        application: &Application,
        shown: Option<&Certificate>,
        now: WallMs,
    ) -> Result<Grant, String> {
        let grant = match (&application.invitation, shown) {
            (Some(secret), _) => self.decide_invited(secret, application, now)?,
            (None, Some(old)) => self.decide_renewal(old, now)?,
            (None, None) => return Err("neither an invitation nor a certificate was shown".to_owned()),
        };
        let most = (now.0 / DAY_MS, USER_RENEWALS_PER_DAY_MAX);
        if self.holder(grant.holder).is_some_and(|issued| !issued.is_member && issued.signed == most) {
            return Err(format!(
                "a user's certificate is renewed at most {USER_RENEWALS_PER_DAY_MAX} times a day"
            ));
        }
        Ok(grant.with_own_hosts(&application.hosts))
    }

    /// Why a certificate is refused although its signature and dates are good; `None` if it is accepted.
    #[must_use]
    pub fn refusal(&self, certificate: &Certificate) -> Option<&'static str> {
        if self.is_revoked(certificate.id()) {
            return Some("the certificate is revoked");
        }
        // Dropping a user removes the records of its certificates, so a recorded certificate belongs to the present
        // user of that name.
        if let Some(issued) = certificate.holder.and_then(|holder| self.holder(holder)) {
            let is_its = issued.name == certificate.name && issued.is_member == certificate.is_member;
            return (!is_its).then_some("the certificate has the id of another holder");
        }
        if certificate.is_member {
            return None;
        }
        // A certificate is refused if its user was dropped. Only for a certificate of another CA does its start date
        // matter, since the cluster's own CA may have signed under a wrong clock.
        let ends_it = |(name, at): &(String, WallMs)| {
            *name == certificate.name && (certificate.holder.is_some() || certificate.begins <= *at)
        };
        // A full list may have lost the name. The only user for whom the cluster's CA signs without a record is admin.
        let may_be_forgotten =
            self.dropped.len() >= DROPPED_MAX && certificate.holder.is_some() && certificate.name != ADMIN;
        (may_be_forgotten || self.dropped.iter().any(ends_it))
            .then_some("the certificate is of a user that was dropped")
    }

    /// Until when a connection may last that was made with this certificate. A server's connection outlasts the
    /// certificate if that was renewed, so that its links do not all break at one moment.
    #[must_use]
    pub fn lasts_until(&self, certificate: &Certificate) -> WallMs {
        let issued =
            certificate.holder.filter(|_| certificate.is_member).and_then(|holder| self.holder(holder));
        issued.map_or(certificate.ends, |issued| issued.ends.max(certificate.ends))
    }

    /// Whether an administrator waits for this certificate's holder to renew it.
    #[must_use]
    pub fn must_renew(&self, certificate: &Certificate) -> bool {
        certificate.holder.and_then(|holder| self.holder(holder)).is_some_and(|issued| issued.must_renew)
    }

    /// The records as an administrator sees them.
    #[must_use]
    pub fn reply(&self, authority: Option<Fingerprint>, now: WallMs) -> CertsReply {
        let listed = |invited: &Invited| match invited.pattern() {
            Some(_) => {
                Some(Invited { used_by: self.tenant(invited).and(invited.used_by), ..invited.clone() })
            }
            None => invited.used_by.is_none().then(|| invited.clone()),
        };
        let invited =
            self.invited.iter().filter(|invited| invited.expires > now).filter_map(listed).collect();
        CertsReply { authority, issued: self.issued.clone(), invited, revoked: self.revoked.clone() }
    }

    /// Decides on the renewal of `old`. A certificate that is not valid yet may be renewed, since it would be accepted
    /// later anyway.
    fn decide_renewal(&self, old: &Certificate, now: WallMs) -> Result<Grant, &'static str> {
        if let Some(why) = self.refusal(old) {
            return Err(why);
        }
        let grant = Grant::after(old).ok_or("another CA has issued this certificate, and must renew it")?;
        if old.lapse(now) == Some(Lapse::Expired) && !self.was_signed_behind(old, &grant, now) {
            return Err(
                "the certificate has expired. Get a new one with 'gtstore certs invite'; for admin, run \
                 'gtstore certs init DIR --admin' on the manager's directory",
            );
        }
        Ok(grant)
    }

    /// Whether a certificate has expired only because the manager's clock was behind: it is its holder's latest, and
    /// has replaced one that was signed on a later day and is valid now. No other expired certificate is renewed, since
    /// its key may have leaked.
    fn was_signed_behind(&self, old: &Certificate, grant: &Grant, now: WallMs) -> bool {
        let Some(Issued { ends, signed: (day, 1..), .. }) = self.holder(grant.holder) else { return false };
        let is_latest = old.begins.0.saturating_add(BACKDATE_MS) / DAY_MS == *day;
        let replaced_signed = WallMs(ends.0.saturating_sub(grant.terms.valid_ms));
        is_latest && replaced_signed.0 / DAY_MS > *day && (replaced_signed..*ends).contains(&now)
    }

    fn decide_invited(
        &self,
        secret: &Secret,
        application: &Application,
        now: WallMs,
    ) -> Result<Grant, String> {
        let (digest, key) = (digest_of(secret), Fingerprint::of(&application.public_key));
        // The search is not in constant time, but its timing can only reveal a hash.
        let records = || self.invited.iter().filter(|invited| invited.digest == digest);
        let invited =
            records().next().ok_or("the invitation is not known: it was revoked, or has expired")?;
        let name = invited.name();
        if invited.pattern().is_none()
            && !records().any(|invited| invited.used_by.is_none_or(|first| first == key))
        {
            return Err(match records().count() {
                1 => format!("the invitation for '{name}' has been used already"),
                count => format!("the invitation has been used already by all of its {count} nodes"),
            });
        }
        if invited.expires <= now {
            return Err(format!("the invitation for '{name}' has expired"));
        }
        let (id, terms) = (invited.holder(), invited.granted());
        let mut grant = Grant { holder: id, terms, own_hosts: Vec::new(), invitation: Some(id) };
        if invited.is_shared() {
            grant.holder = invited.holder_for(key);
            // A key that asks again gets the name that it was given.
            let given = self.holder(grant.holder).map(|issued| issued.name.clone());
            grant.terms.name = given.map_or_else(|| own_name(application), Ok)?;
        }
        if self.is_revoked(id) || self.is_revoked(grant.holder) {
            return Err(format!("the invitation for '{name}' was revoked"));
        }
        if let Some(pattern) = invited.pattern() {
            self.check_standing(pattern, &grant, now)?;
        }
        match (grant.terms.is_member, application.is_member) {
            (false, true) => Err(format!("the invitation is for the user '{name}', not for a node")),
            (true, false) => Err(format!("the invitation is for the node '{name}', not for a user")),
            (false, false) | (true, true) => Ok(grant),
        }
    }

    pub(super) fn holder(&self, holder: Holder) -> Option<&Issued> {
        self.issued.iter().find(|issued| issued.holder == holder)
    }

    /// Whether this holder is known, and not revoked.
    #[must_use]
    pub fn is_recorded(&self, holder: Holder) -> bool {
        self.holder(holder).is_some()
    }

    /// Whether the certificates with this id are revoked.
    #[must_use]
    pub fn is_revoked(&self, id: Holder) -> bool {
        self.revoked.iter().any(|revoked| revoked.id == id)
    }
}

/// Whether one more record fits. If the list is full, the records that have ended are removed first.
fn has_room<T>(records: &mut Vec<T>, max: usize, has_ended: impl Fn(&T) -> bool) -> bool {
    if records.len() >= max {
        records.retain(|record| !has_ended(record));
    }
    records.len() < max
}

/// The name that a node asks for. No administrator has seen it, so it must be as harmless as a host name.
fn own_name(application: &Application) -> Result<String, String> {
    let name =
        application.name.clone().ok_or("the invitation is for several nodes: give it to gtstore-storage")?;
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-_".contains(&byte);
    if !name.bytes().all(is_plain) || name.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(
            "a node's name is no number, and has only small letters, digits, '.', '-' and '_'".to_owned()
        );
    }
    // `certs revoke nodes` must end the invitation, and not a node that has used it.
    if name == SHARED_NAME {
        return Err(format!("no node may call itself '{SHARED_NAME}': give it an invitation of its own"));
    }
    Ok(name)
}

/// Checks what a certificate is to say.
///
/// # Errors
/// The rule that it breaks.
pub fn check_terms(terms: &Terms) -> Result<(), String> {
    let name = &terms.name;
    if name.is_empty() || name.len() > COMMON_NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!("a certificate's name has 1 to {COMMON_NAME_BYTES_MAX} bytes of printable text"));
    }
    if !(VALID_MS_MIN..=AUTHORITY_VALID_MS).contains(&terms.valid_ms) {
        return Err("a certificate is valid for 3 seconds to 10 years".to_owned());
    }
    // A host name is what makes a member, so a user's certificate must have none.
    if !terms.is_member && !terms.hosts.is_empty() {
        return Err("only a server's certificate has host names".to_owned());
    }
    if terms.hosts.len() > HOSTS_MAX {
        return Err(format!("a certificate has at most {HOSTS_MAX} host names"));
    }
    terms.hosts.iter().try_for_each(|host| check_host(host))
}

/// Checks a host name or address for a certificate.
///
/// # Errors
/// It is neither.
pub fn check_host(host: &str) -> Result<(), String> {
    if host.len() <= HOST_BYTES_MAX && ServerName::try_from(host).is_ok() {
        return Ok(());
    }
    Err(format!("'{}' is neither a host name nor an address without a port", host.escape_debug()))
}
