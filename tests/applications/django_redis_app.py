"""django-redis: TTLs, counters, which are a script, locks and patterns."""

import django
from common import URL, equal
from django.conf import settings
from django.core.cache import cache

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL}})
django.setup()

cache.set("greeting", "hello", timeout=600)
assert cache.get("greeting") == "hello" and 0 < cache.ttl("greeting") <= 600
cache.persist("greeting")
equal(cache.ttl("greeting"), None)
cache.set("count", 1)
equal(cache.incr("count", 4), 5)
with cache.lock("lock", timeout=600):
    assert not cache.lock("lock").acquire(blocking=False)
cache.set_many({f"page-{number}": number for number in range(200)})
equal(len(set(cache.iter_keys("page-*"))), 200)
equal(cache.delete_pattern("page-*"), 200)
equal(sorted(cache.keys("*")), ["count", "greeting"])
cache.clear()
equal(cache.get("greeting"), None)
