//! A time to live for single writes of a [`Store`].

use super::Store;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

/// A [`Store`] whose written values expire, from [`Store::with_ttl`].
#[derive(Debug)]
#[must_use = "the TTL applies only to writes that are made through this"]
pub struct WithTtl<'a> {
    store: &'a mut Store,
    /// The store's own TTL setting, which is restored when this is dropped.
    usual_ms: Option<u64>,
}

/// # Lifetimes
impl Store {
    /// Returns a view of the store whose writes get this time to live, instead of
    /// [`StoreOptions::ttl_ms`](super::StoreOptions::ttl_ms). The TTL is rounded up to a millisecond.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), gtstore::client::Error> {
    /// # let mut store = gtstore::client::Store::connect("127.0.0.1:7400")?;
    /// store.with_ttl(std::time::Duration::from_secs(60)).put("session:ann", "token")?;
    /// store.put("user:ann", "stays")?;
    /// # Ok(()) }
    /// ```
    pub fn with_ttl(&mut self, ttl: Duration) -> WithTtl<'_> {
        // On the wire 0 stands for "never expires".
        let ttl_ms = u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX).max(1);
        WithTtl { usual_ms: self.options.ttl_ms.replace(ttl_ms), store: self }
    }
}

impl Deref for WithTtl<'_> {
    type Target = Store;

    fn deref(&self) -> &Store {
        self.store
    }
}

impl DerefMut for WithTtl<'_> {
    fn deref_mut(&mut self) -> &mut Store {
        self.store
    }
}

impl Drop for WithTtl<'_> {
    fn drop(&mut self) {
        self.store.options.ttl_ms = self.usual_ms;
    }
}
