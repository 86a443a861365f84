//! Reads collections and large strings for an export, each as it was at one instant, while clients go on changing it.
//!
//! It reads a key as a mirror does (`docs/design/mirror.md`). The leader notes which pages change, and each read brings
//! those with the pages that are still missing. That holds up no client, and needs only the right to read the key.

use crate::interrupt;
use crate::limits::{EXPORT_ATTEMPTS_MAX, EXPORT_CATCH_UP_READS_MAX};
use bytes::Bytes;
use gtstore_client::{Answer, Call, Command, Condition, Error, ErrorKind, Item, Store, Target};
use gtstore_mirror::limits::Sizes;
use gtstore_mirror::{Gathered, carried};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Key, KeyspaceId, WallMs};
use gtstore_values::commands::Whole;
use gtstore_values::mirror::{Order, Reading, Reply};

/// Reads the keys of a store's present keyspace.
#[derive(Clone, Copy)]
pub(in crate::files) struct Reader {
    keyspace: KeyspaceId,
    /// The cluster's time when the export of the keyspace began. What had expired by then is left out.
    began: WallMs,
}

impl Reader {
    pub(in crate::files) fn new(store: &mut Store) -> Result<Self, Error> {
        let table = store.table(Target::Any)?;
        let permitted = table.level.permit(Level::ELEVEN, "the export of a collection");
        permitted.map_err(|why| Error::new(ErrorKind::Refused, why.to_string()))?;
        let (keyspace, _) = table
            .keyspace(&store.options().keyspace)
            .ok_or_else(|| Error::new(ErrorKind::Conflict, "the keyspace has been deleted meanwhile"))?;
        Ok(Self { keyspace, began: store.contact()?.stamp.wall() })
    }

    /// Begins to read keys, all at once. A small collection needs no further read. The results are in the keys' order.
    pub(in crate::files) fn begin<'a>(
        self,
        store: &mut Store,
        keys: impl IntoIterator<Item = &'a [u8]>,
    ) -> Vec<Result<Reading, Error>> {
        let order = Order::Read { since: None, wanted: Vec::new(), bytes: Sizes::USUAL.first_read as u32 };
        store.many(keys, |store, key| self.call(store, key, &order), reading)
    }

    /// Reads on until all pages of a key belong to one state of it. Returns `None` if the key no longer exists.
    pub(in crate::files) fn finish(
        self,
        store: &mut Store,
        key: &[u8],
        first: Reading,
    ) -> Result<Option<Whole>, Error> {
        let key = Key::copy_from_slice(key);
        let mut gathered = Gathered::new(key.clone(), first);
        let (mut attempts, mut catch_up_reads) = (1, 0);
        while !gathered.is_complete() {
            if interrupt::is_raised() {
                return Err(Error::new(ErrorKind::Failed, "interrupted"));
            }
            if attempts > EXPORT_ATTEMPTS_MAX || catch_up_reads > EXPORT_CATCH_UP_READS_MAX {
                let text = "it changes faster than it can be read; export it later, or take a backup";
                return Err(Error::new(ErrorKind::Conflict, text));
            }
            let wanted = gathered.wanted();
            let wanted_pages = wanted.len();
            let order = Order::Read { since: gathered.cursor, wanted, bytes: Sizes::USUAL.step as u32 };
            let next = store.call(self.call(store, &key, &order)).and_then(reading)?;
            if next.goes_on {
                catch_up_reads += usize::from(!next.is_current && next.pages.len() > wanted_pages);
                gathered.add(next);
            } else {
                // The key has been replaced, or has a new leader.
                attempts += 1;
                gathered = Gathered::new(key.clone(), next);
            }
        }
        let pages = gathered.take_pages().into_iter().filter_map(|page| Some((page.number, page.bytes?)));
        let pages = pages.collect();
        Ok(gathered.stored.map(|stored| Whole { key, stored, pages, at: self.began }))
    }

    fn call(self, store: &Store, key: &[u8], order: &Order) -> Call {
        let item = Item::new(&store.options().keyspace, Bytes::copy_from_slice(key));
        Command::new(Condition::Always, order.action(self.keyspace, None)).call(item)
    }
}

fn reading(answer: Answer) -> Result<Reading, Error> {
    let Some(Reply::Read(reading)) = Reply::decode(carried(answer)?) else {
        return Err(Error::new(ErrorKind::Refused, "the server's reply does not match the request"));
    };
    Ok(reading)
}
