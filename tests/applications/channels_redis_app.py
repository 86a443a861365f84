"""Both layers of Django Channels: a message to a channel, and one to a group."""

import asyncio

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from common import OTHER_URL, PATIENCE, URL, equal, until_async
from redis.asyncio import Redis


async def chat(kind):
    sender, receiver = kind(hosts=[URL]), kind(hosts=[OTHER_URL])
    ann, bob = await receiver.new_channel(), await receiver.new_channel()
    for channel in ann, bob:
        await receiver.group_add("room", channel)
    if kind is RedisPubSubChannelLayer:
        # It does not wait for the reply to SUBSCRIBE.
        await until_async(lambda: Redis.from_url(URL).pubsub_channels("asgi__group__room"))
    await sender.send(ann, {"type": "whisper"})
    equal(await receiver.receive(ann), {"type": "whisper"})
    await sender.group_send("room", {"type": "shout"})
    equal(await asyncio.gather(receiver.receive(ann), receiver.receive(bob)), [{"type": "shout"}] * 2)
    await receiver.group_discard("room", bob)
    for layer in sender, receiver:
        await layer.flush()


for kind in RedisChannelLayer, RedisPubSubChannelLayer:
    asyncio.run(asyncio.wait_for(chat(kind), PATIENCE))
