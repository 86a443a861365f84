"""Celery, with Redis as broker and result backend: results, a chord, a countdown, retries and remote control."""

import time

from celery import Celery, chord
from common import PATIENCE, URL, equal, record, runs, worker

app = Celery("celery_app", broker=URL, backend=URL)


@app.task
def add(x, y):
    return x + y


@app.task
def total(numbers):
    return sum(numbers)


@app.task(autoretry_for=(ValueError,), max_retries=2, default_retry_delay=0.2)
def flaky(name, failures):
    if record(name) <= failures:
        raise ValueError(name)
    return name


if __name__ == "__main__":
    with worker("celery", "-A", "celery_app", "worker", "--concurrency", "2"):
        equal(add.delay(4, 4).get(PATIENCE), 8)
        equal(chord(add.s(n, n) for n in range(20))(total.s()).get(PATIENCE), 380)
        due = time.time() + 1
        equal(flaky.apply_async(("later", 0), countdown=1).get(PATIENCE), "later")
        assert runs("later")[0] >= due
        equal(flaky.delay("retried", 2).get(PATIENCE), "retried")
        assert isinstance(flaky.delay("hopeless", 9).get(PATIENCE, propagate=False), ValueError)
        equal(len(app.control.ping(timeout=PATIENCE, limit=1)), 1)
    equal([len(runs(name)) for name in ("later", "retried", "hopeless")], [1, 3, 3])
