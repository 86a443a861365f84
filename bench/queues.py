"""The Python libraries of the benchmarks of job queues. A job notes its run in the file $RUNS.

They use the server at $REDIS_URL, or the master that the sentinels of $SENTINELS name (HOST:PORT,...).

  queues.py LIBRARY add FROM TO          adds the jobs with these numbers, one at a time
  queues.py LIBRARY offer FROM TO RATE   adds RATE of them a second, and repeats each until it is acknowledged
  queues.py bullmq delay FROM TO         adds them as delayed jobs, which are due at once
  queues.py LIBRARY work                 runs the workers
  queues.py LIBRARY left                 prints the numbers of the jobs that wait, run or have failed
"""

import asyncio
import base64
import json
import multiprocessing
import os
import sys
import time
from collections import deque
from collections.abc import Iterable, Iterator
from importlib import import_module
from typing import Any

SENTINELS = [address for address in os.environ.get("SENTINELS", "").split(",") if address]
URL = ";".join(f"sentinel://{address}" for address in SENTINELS) or os.environ["REDIS_URL"]
MASTER = "mymaster"
# Seconds after which a client of sentinels gives up on a node that hangs.
TIMEOUT = 3
WORKERS = 8
# With the library's own fields, a job has a few hundred bytes by default.
PAYLOAD = "x" * int(os.environ.get("PAYLOAD_BYTES", "100"))


def note(number: int, payload: str) -> None:
    if payload != PAYLOAD:
        raise ValueError(f"job {number} is damaged")
    with open(os.environ["RUNS"], "a") as runs:
        runs.write(f"{number} {time.time()}\n")


def connect(package: str = "redis", **options: Any) -> Any:
    """A client of redis-py, from its blocking package or from `redis.asyncio`."""
    if not SENTINELS:
        return import_module(package).Redis.from_url(URL, **options)
    addresses = [(host, int(port)) for host, port in (address.split(":") for address in SENTINELS)]
    return import_module(package).Sentinel(addresses, socket_timeout=TIMEOUT).master_for(MASTER, **options)


class Celery:
    """One worker with a pool of processes, and no result backend."""

    def __init__(self) -> None:
        self.app = import_module("celery").Celery(broker=URL)
        if SENTINELS:
            timeouts = {"socket_timeout": TIMEOUT, "health_check_interval": TIMEOUT}
            self.app.conf.broker_transport_options = {"master_name": MASTER, **timeouts}
        self.task = self.app.task(note, name="note")

    def add(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            self.task.delay(number, PAYLOAD)

    def work(self) -> None:
        self.app.worker_main(["worker", f"--concurrency={WORKERS}", "--without-mingle"])

    def left(self) -> list[int]:
        redis = connect()
        waiting = [json.loads(text) for text in redis.lrange("celery", 0, -1)]
        taken = [json.loads(text)[0] for text in redis.hvals("unacked")]
        return [json.loads(base64.b64decode(message["body"]))[0][0] for message in waiting + taken]


class Rq:
    """Processes that do not fork for each job. Results are kept, as by default."""

    def __init__(self) -> None:
        self.rq = import_module("rq")
        self.queue = self.rq.Queue(connection=connect())

    def add(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            self.queue.enqueue("__main__.note", number, PAYLOAD)

    def work(self) -> None:
        for _ in range(WORKERS):
            multiprocessing.get_context("fork").Process(target=self.supervise).start()

    def supervise(self) -> None:
        # A worker logs any error of the server, and ends.
        # Its timeout is 5 seconds less than `worker_ttl`, and at least 11.
        options = {"worker_ttl": 16} if SENTINELS else {}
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


class BullMq:
    """Workers with their own connections in one process. Completed jobs are kept, as by default."""

    def __init__(self) -> None:
        self.bullmq = import_module("bullmq")

    def options(self) -> dict[str, Any]:
        return {"connection": connect("redis.asyncio", decode_responses=True) if SENTINELS else URL}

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


def offer(library: Celery | Rq | BullMq, numbers: range, rate: float) -> None:
    """Adds jobs at a rate. After an error it goes on with the job that has failed."""
    pending = deque(numbers)

    def paced() -> Iterator[int]:
        while pending:
            due = time.monotonic() + 1 / rate
            yield pending[0]
            pending.popleft()
            time.sleep(max(0, due - time.monotonic()))

    errors = import_module("redis").RedisError, import_module("kombu.exceptions").OperationalError
    while pending:
        try:
            library.add(paced())
        except errors as error:
            print(f"error: {error!r}", file=sys.stderr)
            time.sleep(0.1)


def main() -> None:
    libraries: dict[str, type[Celery | Rq | BullMq]] = {"celery": Celery, "rq": Rq, "bullmq": BullMq}
    match sys.argv[1:]:
        case [name, "add", first, end]:
            libraries[name]().add(range(int(first), int(end)))
        case [name, "offer", first, end, rate]:
            offer(libraries[name](), range(int(first), int(end)), float(rate))
        case ["bullmq", "delay", first, end]:
            BullMq().delay(range(int(first), int(end)))
        case [name, "work"]:
            libraries[name]().work()
        case [name, "left"]:
            for number in libraries[name]().left():
                print(number)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
