"""Flask-Session: a session that one web server writes, another reads and ends."""

from common import OTHER_URL, URL, equal
from flask import Flask, session
from flask_session import Session
from redis import Redis


def server(url):
    app = Flask(__name__)
    app.config.update(SESSION_TYPE="redis", SESSION_REDIS=Redis.from_url(url))
    Session(app)
    app.add_url_rule("/in", "in", lambda: session.setdefault("user", "ann"))
    app.add_url_rule("/who", "who", lambda: session.get("user", "nobody"))
    app.add_url_rule("/out", "out", lambda: session.clear() or "")
    return app.test_client()


one, other = server(URL), server(OTHER_URL)
one.get("/in")
other.set_cookie("session", one.get_cookie("session").value)
equal(other.get("/who").text, "ann")
other.get("/out")
equal(one.get("/who").text, "nobody")
