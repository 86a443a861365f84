"""Socket.IO with its Redis manager: an event reaches a client of another server, also from outside any server."""

import asyncio

import socketio
from aiohttp import web
from common import OTHER_URL, PATIENCE, URL, equal, until_async
from redis.asyncio import Redis


async def join(url):
    """Starts a server, and connects a client to it."""
    server = socketio.AsyncServer(async_mode="aiohttp", client_manager=socketio.AsyncRedisManager(url))

    @server.event
    async def connect(sid, environ):
        await server.enter_room(sid, "room")

    @server.event
    async def say(sid, text):
        await server.emit("said", text, room="room", skip_sid=sid)

    app = web.Application()
    server.attach(app)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    client = socketio.AsyncSimpleClient()
    await client.connect(f"http://127.0.0.1:{runner.addresses[0][1]}")
    return client


async def both_listen():
    return await Redis.from_url(URL).pubsub_numsub("socketio") == [(b"socketio", 2)]


async def main():
    ann, bob = await join(URL), await join(OTHER_URL)
    await until_async(both_listen)
    for number in range(50):
        await ann.call("say", number)
    equal([await bob.receive(PATIENCE) for _ in range(50)], [["said", number] for number in range(50)])
    await socketio.AsyncRedisManager(URL, write_only=True).emit("news", "hello", room="room")
    for client in ann, bob:
        equal(await client.receive(PATIENCE), ["news", "hello"])
        await client.disconnect()


asyncio.run(main())
