"""The Python libraries of bench/queues.sh, on the server at $REDIS_URL. A job notes its run in the file $RUNS.

  queues.py LIBRARY add FROM TO   adds the jobs with these numbers, one at a time
  queues.py LIBRARY work          runs the workers
  queues.py LIBRARY left          prints how many jobs wait, run or have failed
"""

import asyncio
import multiprocessing
import os
import sys
import time
from importlib import import_module
from typing import Any

URL = os.environ["REDIS_URL"]
WORKERS = 8
# With the library's own fields, a job has a few hundred bytes.
PAYLOAD = "x" * 100


def note(number: int, payload: str) -> None:
    if payload != PAYLOAD:
        raise ValueError(f"job {number} is damaged")
    with open(os.environ["RUNS"], "a") as runs:
        runs.write(f"{number} {time.time()}\n")


class Celery:
    """One worker with a pool of processes, and no result backend."""

    def __init__(self) -> None:
        self.app = import_module("celery").Celery(broker=URL)
        self.task = self.app.task(note, name="note")

    def add(self, numbers: range) -> None:
        for number in numbers:
            self.task.delay(number, PAYLOAD)

    def work(self) -> None:
        self.app.worker_main(["worker", f"--concurrency={WORKERS}", "--without-mingle"])

    def left(self) -> int:
        redis = import_module("redis").Redis.from_url(URL)
        return int(redis.llen("celery") + redis.hlen("unacked"))


class Rq:
    """Processes that do not fork for each job. Results are kept, as by default."""

    def __init__(self) -> None:
        self.rq = import_module("rq")
        self.queue = self.rq.Queue(connection=import_module("redis").Redis.from_url(URL))

    def add(self, numbers: range) -> None:
        for number in numbers:
            self.queue.enqueue("__main__.note", number, PAYLOAD)

    def work(self) -> None:
        for _ in range(WORKERS):
            multiprocessing.get_context("fork").Process(target=self.supervise).start()

    def supervise(self) -> None:
        # A worker logs any error of the server, and ends.
        while True:
            self.rq.SimpleWorker([self.queue], connection=self.queue.connection).work(logging_level="WARNING")

    def left(self) -> int:
        queue = self.queue
        taken = queue.connection.llen(queue.intermediate_queue_key)
        return int(queue.count + taken + queue.started_job_registry.count + queue.failed_job_registry.count)


class BullMq:
    """Workers with their own connections in one process. Completed jobs are kept, as by default."""

    def __init__(self) -> None:
        self.bullmq = import_module("bullmq")

    def add(self, numbers: range) -> None:
        async def add_all() -> None:
            queue = self.bullmq.Queue("default", {"connection": URL})
            for number in numbers:
                await queue.add("note", {"number": number, "payload": PAYLOAD})
            await queue.close()

        asyncio.run(add_all())

    def work(self) -> None:
        async def process(job: Any, _token: str) -> None:
            note(**job.data)

        async def run_all() -> None:
            options = {"connection": URL, "autorun": False}
            workers = [self.bullmq.Worker("default", process, options) for _ in range(WORKERS)]
            for worker in workers:
                worker.on("error", lambda error, *_: print(f"error: {error!r}", flush=True))
            await asyncio.gather(*(worker.run() for worker in workers))

        asyncio.run(run_all())

    def left(self) -> int:
        redis = import_module("redis").Redis.from_url(URL)
        waiting, active = redis.llen("bull:default:wait"), redis.llen("bull:default:active")
        return int(waiting + active + redis.zcard("bull:default:failed"))


def main() -> None:
    libraries: dict[str, type[Celery | Rq | BullMq]] = {"celery": Celery, "rq": Rq, "bullmq": BullMq}
    match sys.argv[1:]:
        case [name, "add", first, end]:
            libraries[name]().add(range(int(first), int(end)))
        case [name, "work"]:
            libraries[name]().work()
        case [name, "left"]:
            print(libraries[name]().left())
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
