//! `dev --secure`: the certificates of a dev cluster, made in the same steps as by hand.
//!
//! ```text
//! DIR/tls/          the CA, and the manager's certificate
//! DIR/tls/admin/    what the prompt logs in with
//! DIR/tls/node-N/   from an invitation
//! ```

use crate::certs::records::{Invite, new_invitation};
use crate::exit::{CommandResult, Failure};
use gtstore_client::{Credentials, Store, StoreOptions};
use gtstore_net::clock;
use gtstore_net::tls::{CA_FILE, CERT_FILE};
use gtstore_ports::limits::INVITATION_MS;
use gtstore_protocol::limits::certs::MEMBER_VALID_MS;
use gtstore_protocol::wire::certs::Terms;
use gtstore_server::certs::{self, ADMIN_FOLDER};
use std::path::{Path, PathBuf};

/// The directory with the certificates of a secure dev cluster.
#[derive(Debug)]
pub(super) struct Secure(PathBuf);

impl Secure {
    /// Creates or finds the CA of the cluster in `dir`. A cluster that was created secure stays secure, even without
    /// `--secure`.
    pub(super) fn prepare(dir: &Path, is_asked: bool, is_new: bool) -> Result<Option<Self>, Failure> {
        let folder = dir.join("tls");
        match (folder.join(CA_FILE).exists(), is_asked, is_new) {
            (false, false, _) => Ok(None),
            (false, true, false) => {
                let text = format!("{} has an open cluster: --secure needs a new --data-dir", dir.display());
                Err(Failure::usage_of("dev", &text))
            }
            (true, ..) | (false, true, true) => {
                certs::init(&folder, &[], true).map_err(Failure::error)?;
                Ok(Some(Self(folder)))
            }
        }
    }

    /// The directory with the administrator's certificate.
    pub(super) fn admin(&self) -> PathBuf {
        self.0.join(ADMIN_FOLDER)
    }

    pub(super) fn credentials(&self) -> Result<Credentials, Failure> {
        Ok(Credentials::from_dir(self.admin())?)
    }

    /// The option that gives the manager its certificate directory.
    pub(super) fn manager_arg(&self) -> String {
        format!("--tls={}", self.0.display())
    }

    /// The option that gives a node its certificate directory.
    pub(super) fn node_arg(&self, name: &str) -> String {
        format!("--tls={}", self.0.join(name).display())
    }

    /// Obtains a certificate for a node, unless it has one that has not expired.
    pub(super) fn certify(&self, name: &str, manager: &str) -> CommandResult {
        let (dir, now) = (self.0.join(name), clock::wall());
        let found = certs::read_certificates(&dir.join(CERT_FILE)).unwrap_or_default();
        if found.first().is_some_and(|certificate| certificate.ends > now) {
            return Ok(());
        }
        let terms =
            Terms { name: name.to_owned(), is_member: true, hosts: Vec::new(), valid_ms: MEMBER_VALID_MS };
        let mut store = Store::open_with(StoreOptions::new(manager), self.credentials()?)?;
        let invitation = new_invitation(
            &mut store,
            &Invite { terms, nodes: None, is_standing: false, within_ms: INVITATION_MS, at: None },
        )?;
        certs::join(&dir, &invitation, &[]).map(drop).map_err(Failure::error)
    }
}
