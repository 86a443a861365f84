"""walrus: containers, models, which sort, its scripts, search, streams, bit fields and HyperLogLog."""

from common import URL, equal
from walrus import Database, IntegerField, Model, TextField

db = Database.from_url(URL)


class Person(Model):
    __database__ = db
    name = TextField(primary_key=True)
    age = IntegerField(index=True)


for name, age in ("ann", 31), ("bob", 9), ("cat", 57):
    Person.create(name=name, age=age)
equal([person.name for person in Person.all()].count("bob"), 1)
equal([person.name for person in Person.query(order_by=Person.age.desc())], ["cat", "ann", "bob"])
equal([person.name for person in Person.query(Person.age > 10, order_by=Person.name)], ["ann", "cat"])

array = db.Array("array")
array.extend(["a", "b", "c"])
equal([array.pop(), array[0], len(array)], [b"c", b"a", 2])
db["state"] = "old"
equal([bool(db.cas("state", "old", "new")), bool(db.cas("state", "old", "newer"))], [True, False])
with db.lock("lock"):
    assert not db.lock("lock").acquire(block=False)
limiter = db.rate_limit_lua("limit", limit=2, per=600)
equal([limiter.limit("ann") for _ in range(3)], [False, False, True])

complete = db.autocomplete()
for title in "redis streams", "redis scripts", "rust":
    complete.store(title)
equal(sorted(complete.search("red")), ["redis scripts", "redis streams"])

stream = db.Stream("events")
ids = [stream.add({"number": number}) for number in range(3)]
group = db.consumer_group("readers", ["events"])
group.create()
equal([id for id, _ in group.events.read()], ids)
equal(group.events.ack(*ids[:2]), 2)
equal([entry["message_id"] for entry in group.events.pending()], ids[2:])

equal(db.bit_field("bits").set("u8", 0, 250).incrby("u8", 0, 10).get("u4", 4).execute(), [0, 4, 4])
visitors = db.HyperLogLog("visitors")
visitors.add("ann", "bob", "ann")
equal(len(visitors), 2)
