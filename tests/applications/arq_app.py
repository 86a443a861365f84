"""arq: results, unique jobs, a deferred job and retries."""

import asyncio
import time

from arq import Retry, Worker, create_pool
from arq.connections import RedisSettings
from common import OTHER_URL, PATIENCE, URL, equal, record, runs


async def flaky(context, name, failures):
    if record(name) <= failures:
        raise Retry(defer=0.1)
    return name


async def main():
    redis = await create_pool(RedisSettings.from_dsn(URL))
    due = int(time.time() * 1000) / 1000 + 1
    jobs = [
        await redis.enqueue_job("flaky", "now", 0, _job_id="unique"),
        await redis.enqueue_job("flaky", "later", 0, _defer_by=1),
        await redis.enqueue_job("flaky", "retried", 2),
    ]
    equal(await redis.enqueue_job("flaky", "now", 0, _job_id="unique"), None)
    worker = Worker([flaky], redis_settings=RedisSettings.from_dsn(OTHER_URL), burst=True, poll_delay=0.05)
    await asyncio.wait_for(worker.main(), PATIENCE)
    await worker.close()
    equal([await job.result(PATIENCE, poll_delay=0.05) for job in jobs], ["now", "later", "retried"])
    assert runs("later")[0] >= due
    equal([len(runs(name)) for name in ("now", "later", "retried")], [1, 1, 3])


asyncio.run(main())
