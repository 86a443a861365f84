"""BullMQ, whose scripts are those of the package for Node.js: priorities, delays, retries, flows and events."""

import asyncio
import time

from bullmq import FlowProducer, Job, Queue, Worker
from common import OTHER_URL, PATIENCE, URL, equal, record, runs, until_async
from redis.asyncio import Redis


async def process(job, token):
    if record(job.name) <= job.data.get("failures", 0):
        raise ValueError(job.name)
    await job.updateProgress(100)
    if job.name == "parent":
        return sum((await job.getChildrenValues()).values())
    return job.data.get("value")


async def main():
    queue, flows = Queue("paint", {"connection": URL}), FlowProducer({"connection": URL})
    redis = Redis.from_url(URL, decode_responses=True, protocol=2, socket_timeout=PATIENCE)
    await queue.add("minor", {}, {"priority": 9})
    await queue.add("urgent", {}, {"priority": 1})
    # As QueueEvents waits for them.
    newest = (await redis.xrevrange("bull:paint:events", count=1))[0][0]
    events = asyncio.create_task(redis.xread({"bull:paint:events": newest}, block=0))
    # If Python 3.11 loses a cancellation, `close` waits for the idle worker's BZPOPMIN. That must block for less than
    # redis-py's timeout of 5 s, or it is retried for minutes, as it is on Redis.
    worker = Worker("paint", process, {"connection": OTHER_URL, "drainDelay": 1})
    equal((await events)[0][1][0][1]["event"], "active")

    due = int(time.time() * 1000) / 1000 + 1
    retries = {"attempts": 3, "backoff": {"type": "exponential", "delay": 100}}
    await queue.add("later", {}, {"delay": 1000})
    await queue.add("retried", {"failures": 2}, retries)
    hopeless = await queue.add("hopeless", {"failures": 9}, retries)
    await queue.addBulk([{"name": "bulk", "data": {}, "opts": {"removeOnComplete": True}} for _ in range(20)])
    children = [{"name": "child", "queueName": "paint", "data": {"value": value}} for value in (1, 2, 3)]
    flow = await flows.add({"name": "parent", "queueName": "paint", "data": {}, "children": children})

    async def all_have_ended():
        counts = await queue.getJobCounts("completed", "failed", "active", "waiting")
        return counts == {"completed": 8, "failed": 1, "active": 0, "waiting": 0}

    await until_async(all_have_ended)
    await worker.close()
    assert runs("urgent") < runs("minor") and runs("later")[0] >= due
    equal([len(runs(name)) for name in ("later", "retried", "hopeless", "bulk", "parent")], [1, 3, 3, 20, 1])
    equal((await Job.fromId(queue, flow["job"].id)).returnvalue, 6)
    equal((await Job.fromId(queue, hopeless.id)).attemptsMade, 3)
    await queue.obliterate()
    equal(await redis.keys("bull:paint:*"), [])
    for client in queue, flows:
        await client.close()


asyncio.run(main())
