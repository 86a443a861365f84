"""Flask-Limiter with each strategy: two web servers share one limit, which can be reset and which expires."""

from common import OTHER_URL, URL, equal, until
from flask import Flask
from flask_limiter import Limiter


def server(url, strategy):
    app = Flask(__name__)
    limiter = Limiter(lambda: "ann", app=app, storage_uri=url, strategy=strategy)

    @app.route("/slow")
    @limiter.limit("3 per day")
    def slow():
        return "slow"

    @app.route("/fast")
    @limiter.limit("1 per second")
    def fast():
        return "fast"

    return limiter, lambda path: app.test_client().get(path).status_code


def check(strategy):
    (limiter, one), (_kept, other) = server(URL, strategy), server(OTHER_URL, strategy)
    equal([get("/slow") for get in (one, other, one, other, one)], [200, 200, 200, 429, 429])
    limiter.reset()
    equal(other("/slow"), 200)
    until(lambda: one("/fast") == 429)
    until(lambda: other("/fast") == 200)
    limiter.reset()


for strategy in "fixed-window", "moving-window", "sliding-window-counter":
    check(strategy)
