//! The part of the Redis command table for pub/sub.

use super::{ALL, Flags, ONE, Own, Right, Spec, container, session};
use gtstore_protocol::wire::peer::Topic::{self, Channel, Pattern, ShardChannel};

/// A command of pub/sub.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PubSub {
    Subscribe(Topic),
    Unsubscribe(Topic),
    Publish(Topic),
    /// PUBSUB CHANNELS and SHARDCHANNELS, and NUMPAT, which counts them.
    Names(Topic),
    /// PUBSUB NUMSUB and SHARDNUMSUB.
    Counts(Topic),
}

/// Shard channels are given as keys, because cluster clients choose a node by them.
pub(super) const PUBSUB: &[Spec] = &[
    command("psubscribe", -2, PubSub::Subscribe(Pattern)).with(Flags::NO_MULTI),
    command("publish", 3, PubSub::Publish(Channel)),
    command("punsubscribe", -1, PubSub::Unsubscribe(Pattern)).with(Flags::NO_MULTI),
    Spec { keys: ONE, ..command("spublish", 3, PubSub::Publish(ShardChannel)) },
    Spec { keys: ALL, ..command("ssubscribe", -2, PubSub::Subscribe(ShardChannel)).with(Flags::NO_MULTI) },
    command("subscribe", -2, PubSub::Subscribe(Channel)).with(Flags::NO_MULTI),
    Spec {
        keys: ALL,
        ..command("sunsubscribe", -1, PubSub::Unsubscribe(ShardChannel)).with(Flags::NO_MULTI)
    },
    command("unsubscribe", -1, PubSub::Unsubscribe(Channel)).with(Flags::NO_MULTI),
    container(
        "pubsub",
        &[
            command("pubsub|channels", -2, PubSub::Names(Channel)).with(Flags::WALKS),
            session("pubsub|help", 2, Own::Help),
            command("pubsub|numpat", 2, PubSub::Names(Pattern)).with(Flags::WALKS),
            command("pubsub|numsub", -2, PubSub::Counts(Channel)),
            command("pubsub|shardchannels", -2, PubSub::Names(ShardChannel)).with(Flags::WALKS),
            command("pubsub|shardnumsub", -2, PubSub::Counts(ShardChannel)),
        ],
    ),
];

const fn command(name: &'static str, arity: i8, command: PubSub) -> Spec {
    session(name, arity, Own::PubSub(command)).needing(Right::Channels)
}
