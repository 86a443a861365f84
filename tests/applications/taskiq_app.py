"""taskiq on its stream broker: results, retries, a scheduled task, and the message of a worker that died."""

import asyncio
from datetime import UTC, datetime, timedelta

from common import OTHER_URL, PATIENCE, URL, equal, record, runs, until_async
from redis.asyncio import Redis
from taskiq import SimpleRetryMiddleware, TaskiqScheduler
from taskiq.api import run_receiver_task, run_scheduler_task
from taskiq_redis import ListRedisScheduleSource, RedisAsyncResultBackend, RedisStreamBroker


async def flaky(name, failures):
    if record(name) <= failures:
        raise ValueError(name)
    return name


def connect(url, **options):
    broker = RedisStreamBroker(url, **options).with_result_backend(RedisAsyncResultBackend(url))
    broker.add_middlewares(SimpleRetryMiddleware(default_retry_count=3))
    return broker, broker.register_task(flaky, "flaky", retry_on_error=True)


async def result_of(task):
    return (await task.wait_result(check_interval=0.05, timeout=PATIENCE)).return_value


async def main():
    broker, task = connect(URL)
    redis = Redis.from_url(URL)
    await broker.startup()
    abandoned = await task.kiq("abandoned", 0)
    assert await redis.xreadgroup("taskiq", "dead", {"taskiq": ">"})

    source, second = ListRedisScheduleSource(URL), timedelta(seconds=1)
    # A worker claims what has been pending for a second, whenever it has read a new message.
    worker = asyncio.create_task(run_receiver_task(connect(OTHER_URL, idle_timeout=1000)[0]))
    equal(await result_of(await task.kiq("now", 0)), "now")
    equal(await result_of(await task.kiq("retried", 2)), "retried")
    due = datetime.now(UTC) + 2 * second
    await task.schedule_by_time(source, due, "later", 0)
    scheduler = asyncio.create_task(run_scheduler_task(TaskiqScheduler(broker, [source]), interval=second))

    async def all_are_acknowledged():
        return runs("later") and (await redis.xpending("taskiq", "taskiq"))["pending"] == 0

    await until_async(all_are_acknowledged)
    equal(await result_of(abandoned), "abandoned")
    assert runs("later")[0] >= int(due.timestamp())
    # Python 3.11 loses a cancellation that arrives just as redis-py has sent a command.
    for running in worker, scheduler:
        while running.cancel():
            await asyncio.sleep(0.05)


asyncio.run(main())
