"""RQ: results, dependencies, a scheduled job, retries, the registry of failed jobs and a command to the worker."""

import time
from datetime import timedelta

from common import OTHER_URL, PATIENCE, URL, equal, record, runs, until, worker
from redis import Redis
from rq import Queue, Retry, Worker
from rq.command import send_stop_job_command


def flaky(name, failures):
    if record(name) <= failures:
        raise ValueError(name)
    return name


def endless():
    record("endless")
    until(lambda: False)


if __name__ == "__main__":
    # redis-py's default would end a longer wait for a result after 5 seconds.
    redis = Redis.from_url(URL, socket_timeout=PATIENCE)
    queue = Queue(connection=redis)
    with worker("rq.cli", "worker", "--with-scheduler", "--url", OTHER_URL):
        first = queue.enqueue("operator.add", 4, 4)
        second = queue.enqueue("operator.mul", 4, 4, depends_on=first)
        # RQ schedules in whole seconds.
        due = int(time.time()) + 2
        later = queue.enqueue_in(timedelta(seconds=2), "rq_app.flaky", "later", 0)
        retried = queue.enqueue("rq_app.flaky", "retried", 2, retry=Retry(max=2, interval=1))
        hopeless = queue.enqueue("rq_app.flaky", "hopeless", 9, retry=Retry(max=2))
        equal(first.latest_result(timeout=PATIENCE).return_value, 8)
        until(lambda: all(job.is_finished for job in (second, later, retried)) and hopeless.is_failed)
        equal([job.return_value() for job in (second, later, retried)], [16, "later", "retried"])
        assert runs("later")[0] >= due
        equal(queue.failed_job_registry.get_job_ids(), [hopeless.id])
        assert "ValueError" in hopeless.latest_result().exc_string
        equal(Worker.count(connection=redis), 1)

        stopped = queue.enqueue("rq_app.endless")
        until(lambda: runs("endless"))
        send_stop_job_command(redis, stopped.id)
        until(lambda: stopped.is_stopped)
    equal([len(runs(name)) for name in ("later", "retried", "hopeless")], [1, 3, 3])
