"""The commands of Spring Session's RedisIndexedSessionRepository, which learns of ended sessions by notifications."""

from common import OTHER_URL, PATIENCE, URL, equal
from redis import Redis

redis, other = Redis.from_url(URL, decode_responses=True), Redis.from_url(OTHER_URL, decode_responses=True)
database, setting = URL.rsplit("/", 1)[1], "notify-keyspace-events"

flags = redis.config_get(setting)[setting]
redis.config_set(setting, flags + "".join(flag for flag in "Egx" if flag not in flags))
assert set(redis.config_get(setting)[setting]) >= set("Egx")

events = other.pubsub()
events.subscribe(f"__keyevent@{database}__:del", f"__keyevent@{database}__:expired")
events.psubscribe(f"spring:session:event:{database}:created:*")
equal([events.get_message(timeout=PATIENCE)["type"] for _ in range(3)], ["subscribe", "subscribe", "psubscribe"])


def expect(channel, data):
    message = events.get_message(timeout=PATIENCE)
    equal(message and (message["channel"], message["data"]), (channel, data))


def create(session):
    """Returns the key whose end is the end of the session."""
    marker, channel = f"spring:session:sessions:expires:{session}", f"spring:session:event:{database}:created:{session}"
    redis.hset(f"spring:session:sessions:{session}", mapping={"maxInactiveInterval": 1800, "sessionAttr:user": "ann"})
    redis.pexpire(f"spring:session:sessions:{session}", 2_100_000)
    redis.append(marker, "")
    redis.pexpire(marker, 1_800_000)
    redis.publish(channel, "created")
    expect(channel, "created")
    return marker


# A login changes the id of a session, which must not look like its end.
marker = create("first")
redis.rename(marker, f"{marker}-renamed")
redis.delete(f"{marker}-renamed")
expect(f"__keyevent@{database}__:del", f"{marker}-renamed")

marker = create("second")
redis.pexpire(marker, 200)
expect(f"__keyevent@{database}__:expired", marker)
equal(other.hget("spring:session:sessions:second", "sessionAttr:user"), "ann")
redis.config_set(setting, flags)
