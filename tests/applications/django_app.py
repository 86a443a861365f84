"""Django's own Redis cache: the low-level API, sessions, a page of 2 MB, many values at once, and clear()."""

import os

import django
from common import OTHER_URL, URL, equal, until
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache, caches
from django.http import HttpResponse
from django.test import RequestFactory
from django.views.decorators.cache import cache_page

BACKEND = "django.core.cache.backends.redis.RedisCache"
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["testserver"],
    CACHES={"default": {"BACKEND": BACKEND, "LOCATION": URL}, "other": {"BACKEND": BACKEND, "LOCATION": OTHER_URL}},
)
django.setup()
other = caches["other"]

cache.set("greeting", {"text": "hello"}, 300)
equal(other.get("greeting"), {"text": "hello"})
equal([cache.add("count", 1), cache.add("count", 5), other.incr("count")], [True, False, 2])
assert cache.touch("count", 1)
until(lambda: not other.has_key("count"))

session = SessionStore()
session["user"] = "ann"
session.create()
equal(SessionStore(session.session_key)["user"], "ann")

view = cache_page(300)(lambda request: HttpResponse(os.urandom(2_000_000)))
first, second = (view(RequestFactory().get("/large")).content for _ in range(2))
assert len(first) == 2_000_000 and first == second, "the page was not cached"

values = {f"value-{number}": os.urandom(500) for number in range(3000)}
equal(cache.set_many(values), [])
equal(other.get_many(values), values)

cache.clear()
equal(other.get_many([*values, "greeting"]), {})
assert "user" not in SessionStore(session.session_key)
other.set("greeting", "again")
equal(cache.get("greeting"), "again")
