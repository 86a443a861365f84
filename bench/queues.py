"""The Python libraries of the benchmarks of job queues. A job notes its run in the file $RUNS.

They use the server at $REDIS_URL, or the master that the sentinels of $SENTINELS name (HOST:PORT,...). Where that
variable is set, even to nothing, they have timeouts and the manual's other settings for a failover. With $RQ_RETRIES,
RQ's workers send a command again that often if its connection fails, every half second.

  queues.py LIBRARY add FROM TO          adds the jobs with these numbers, one at a time
  queues.py LIBRARY feed FILE            keeps the queue filled, and notes each acknowledged batch as FROM TO
  queues.py bullmq delay FROM TO         adds them as delayed jobs, which are due at once
  queues.py LIBRARY work                 runs $WORKERS workers, or 8; processes side by side need a $WORKER_NAME each
  queues.py LIBRARY left                 prints the numbers of the jobs that wait, run or have failed
  queues.py LIBRARY failed               prints a line with the state of each failed job, once no worker is busy
"""

import asyncio
import base64
import itertools
import json
import multiprocessing
import os
import sys
import time
from collections.abc import Iterable
from importlib import import_module
from typing import Any

SENTINELS = [address for address in os.environ.get("SENTINELS", "").split(",") if address]
URL = ";".join(f"sentinel://{address}" for address in SENTINELS) or os.environ["REDIS_URL"]
MASTER = "mymaster"
EXPECTS_FAULTS = "SENTINELS" in os.environ
# Seconds after which such a client gives up on a node that hangs.
TIMEOUT = 2
WORKERS, WORKER_NAME = int(os.environ.get("WORKERS", "8")), os.environ.get("WORKER_NAME", "workers")
# Workers always find a job while the queue is kept this long.
BACKLOG, BATCH = 1000, 100
# With the library's own fields, a job has a few hundred bytes by default.
PAYLOAD = "x" * int(os.environ.get("PAYLOAD_BYTES", "100"))


def note(number: int, payload: str, is_restored: bool = False) -> None:
    if payload != PAYLOAD:
        raise ValueError(f"job {number} is damaged")
    with open(os.environ["RUNS"], "a") as runs:
        runs.write(f"{number} {time.time()}{' restored' * is_restored}\n")


def connect(package: str = "redis", **options: Any) -> Any:
    """A client of redis-py, from its blocking package or from `redis.asyncio`."""
    if not SENTINELS:
        timeouts = {"socket_timeout": TIMEOUT} if EXPECTS_FAULTS else {}
        return import_module(package).Redis.from_url(URL, **timeouts, **options)
    addresses = [(host, int(port)) for host, port in (address.split(":") for address in SENTINELS)]
    return import_module(package).Sentinel(addresses, socket_timeout=TIMEOUT).master_for(MASTER, **options)


class Celery:
    """One worker with a pool of processes, and no result backend."""

    KEY = "celery"

    def __init__(self) -> None:
        self.app = import_module("celery").Celery(broker=URL)
        if EXPECTS_FAULTS:
            self.app.conf.broker_transport_options = {
                "master_name": MASTER,
                "socket_timeout": TIMEOUT,
                "sentinel_kwargs": {"socket_timeout": 0.5},
                "health_check_interval": 2,
                "unacked_restore_interval": 1,
                "unacked_restore_throttle": 1,
                # After a lost connection, a worker watches this key to restore its jobs. If busy workers shared it,
                # that could fail over and over for a minute.
                "unacked_key": f"unacked:{WORKER_NAME}",
                "unacked_index_key": f"unacked_index:{WORKER_NAME}",
            }
            self.app.conf.broker_channel_error_retry = True

        def run(task: Any, number: int, payload: str) -> None:
            note(number, payload, is_restored=bool(task.request.delivery_info["redelivered"]))

        self.task = self.app.task(run, name="note", bind=True)

    def add(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            self.task.delay(number, PAYLOAD)

    def add_batch(self, numbers: range) -> None:
        # A batch that the producer sent twice would count as repeated by the store.
        with self.app.producer_or_acquire() as producer, producer.batch(len(numbers)):
            for number in numbers:
                self.task.apply_async((number, PAYLOAD), producer=producer, retry=False)

    def work(self) -> None:
        self.app.worker_main(["worker", f"--concurrency={WORKERS}", "--without-mingle", f"--hostname={WORKER_NAME}"])

    def left(self) -> list[int]:
        redis = connect()
        waiting = [json.loads(text) for text in redis.lrange("celery", 0, -1)]
        taken = [json.loads(text)[0] for key in ["unacked", *redis.keys("unacked:*")] for text in redis.hvals(key)]
        return [json.loads(base64.b64decode(message["body"]))[0][0] for message in waiting + taken]


class Rq:
    """Processes that do not fork for each job. Results are kept, as by default."""

    KEY = "rq:queue:default"

    def __init__(self) -> None:
        self.rq = import_module("rq")
        self.queue = self.rq.Queue(connection=connect())

    def add(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            self.queue.enqueue("__main__.note", number, PAYLOAD)

    def add_batch(self, numbers: range) -> None:
        self.queue.enqueue_many([self.queue.prepare_data("__main__.note", (number, PAYLOAD)) for number in numbers])

    def work(self) -> None:
        if retries := int(os.environ.get("RQ_RETRIES", "0")):
            retry = import_module("redis.retry").Retry(import_module("redis.backoff").ConstantBackoff(0.5), retries)
            self.queue = self.rq.Queue(connection=connect(retry=retry))
        for _ in range(WORKERS):
            multiprocessing.get_context("fork").Process(target=self.supervise).start()

    def supervise(self) -> None:
        # A worker logs any error of the server, and ends.
        # Its timeout is 5 seconds less than `worker_ttl`, and at least 11.
        options = {"worker_ttl": 16} if EXPECTS_FAULTS else {}
        while True:
            try:
                worker = self.rq.SimpleWorker([self.queue], connection=self.queue.connection, **options)
                worker.work(logging_level="WARNING")
            except import_module("redis").RedisError as error:
                print(f"error: {error!r}", flush=True)
                time.sleep(0.1)

    def left(self) -> list[int]:
        queue = self.queue
        places = [queue, queue.intermediate_queue, queue.started_job_registry, queue.failed_job_registry]
        return [queue.fetch_job(name).args[0] for place in places for name in place.get_job_ids()]

    def failed(self) -> list[str]:
        """Includes the jobs that a worker has abandoned, which RQ's maintenance marks as failed only minutes later."""
        queue = self.queue
        started = [name for name in queue.started_job_registry.get_job_ids() if queue.fetch_job(name).is_started]
        states = dict.fromkeys(queue.intermediate_queue.get_job_ids(), "left in the intermediate list")
        states |= dict.fromkeys(started, "left as started")
        states |= dict.fromkeys(queue.failed_job_registry.get_job_ids(), "marked as failed")
        return list(states.values())


class BullMq:
    """Workers with their own connections in one process. Completed jobs are kept, as by default."""

    KEY = "bull:default:wait"

    def __init__(self) -> None:
        self.bullmq = import_module("bullmq")

    def options(self) -> dict[str, Any]:
        return {"connection": connect("redis.asyncio", decode_responses=True) if EXPECTS_FAULTS else URL}

    def add(self, numbers: Iterable[int]) -> None:
        async def add_all() -> None:
            queue = self.bullmq.Queue("default", self.options())
            for number in numbers:
                await queue.add("note", {"number": number, "payload": PAYLOAD})
            await queue.close()

        asyncio.run(add_all())

    def delay(self, numbers: range) -> None:
        async def delay_all() -> None:
            queue = self.bullmq.Queue("default", self.options())
            for at in range(0, len(numbers), 200):
                data = [{"number": number, "payload": PAYLOAD} for number in numbers[at : at + 200]]
                await queue.addBulk([{"name": "note", "data": one, "opts": {"delay": 1}} for one in data])
            await queue.close()

        asyncio.run(delay_all())

    def work(self) -> None:
        async def process(job: Any, _token: str) -> None:
            note(**job.data)

        async def run_all() -> None:
            options = [{**self.options(), "autorun": False} for _ in range(WORKERS)]
            workers = [self.bullmq.Worker("default", process, own) for own in options]
            for worker in workers:
                worker.on("error", lambda error, *_: print(f"error: {error!r}", flush=True))
            await asyncio.gather(*(worker.run() for worker in workers))

        asyncio.run(run_all())

    def left(self) -> list[int]:
        redis = connect(decode_responses=True)
        names = [name for state in ("wait", "active") for name in redis.lrange(f"bull:default:{state}", 0, -1)]
        names += redis.zrange("bull:default:failed", 0, -1)
        return [json.loads(redis.hget(f"bull:default:{name}", "data"))["number"] for name in names]

    def failed(self) -> list[str]:
        return ["marked as failed" for _ in connect().zrange("bull:default:failed", 0, -1)]


def feed(library: Celery | Rq | BullMq, path: str) -> None:
    """The numbers of a batch that has failed are not used again."""
    add = library.add if isinstance(library, BullMq) else library.add_batch
    errors = import_module("redis").RedisError, import_module("kombu.exceptions").KombuError
    redis, firsts = connect(), itertools.count(0, BATCH)
    with open(path, "a", buffering=1) as added:
        while True:
            try:
                if redis.llen(library.KEY) < BACKLOG:
                    add(range(first := next(firsts), first + BATCH))
                    print(first, first + BATCH, file=added)
                else:
                    time.sleep(0.05)
            except errors as error:
                print(f"error: {error!r}", file=sys.stderr)
                time.sleep(0.1)


def main() -> None:
    libraries: dict[str, type[Celery | Rq | BullMq]] = {"celery": Celery, "rq": Rq, "bullmq": BullMq}
    match sys.argv[1:]:
        case [name, "add", first, end]:
            libraries[name]().add(range(int(first), int(end)))
        case [name, "feed", path]:
            feed(libraries[name](), path)
        case ["bullmq", "delay", first, end]:
            BullMq().delay(range(int(first), int(end)))
        case [name, "work"]:
            libraries[name]().work()
        case [name, "left"]:
            for number in libraries[name]().left():
                print(number)
        case ["rq" | "bullmq" as name, "failed"]:
            for state in (Rq() if name == "rq" else BullMq()).failed():
                print(state)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
