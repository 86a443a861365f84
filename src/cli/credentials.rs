//! The credentials with which every client of this process connects. They are chosen once, so that a password is asked
//! for once.

use gtstore_client::Credentials;
use std::sync::{Mutex, PoisonError};

static CURRENT: Mutex<Option<Credentials>> = Mutex::new(None);

/// Sets the credentials for all stores that are opened from now on.
pub(crate) fn set(credentials: Credentials) {
    *CURRENT.lock().unwrap_or_else(PoisonError::into_inner) = Some(credentials);
}

/// The credentials that were last set, or empty ones if none were set.
pub(crate) fn current() -> Credentials {
    CURRENT.lock().unwrap_or_else(PoisonError::into_inner).clone().unwrap_or_default()
}
