//! The bugs that can be planted in what concurrent Redis clients see.

macro_rules! with_redis_bugs {
    ($($earlier:tt)*) => { with_feature_bugs! {
        $($earlier)*
        /// A blocking XREADGROUP begins with a read, which does not note that its consumer was seen.
        LookForConsumer,
        /// The watch of an absent key is not renewed, so the removal of other keys' tombstones fails it.
        KeepAbsentMark,
        /// The watch of an absent key is renewed although the key has been written.
        RenewChangedMark,
    } };
}
