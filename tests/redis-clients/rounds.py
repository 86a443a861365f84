"""redis-py, in RESP2, in RESP3 and as a cluster client. tests/system/redis/stock.rs says what a round is."""

import sys

import redis


def work(r, prefix):
    keys = [f"{prefix}:key:{at}" for at in range(50)]
    pipe = r.pipeline(transaction=False)
    for key in keys:
        pipe.set(key, key).get(key)
    assert pipe.execute()[1::2] == keys

    a, b = f"{{{prefix}}}:a", f"{{{prefix}}}:b"
    with r.pipeline(transaction=True) as pipe:
        pipe.watch(a)
        pipe.multi()
        assert pipe.incr(a).incrby(b, 2).execute() == [1, 2]

    assert set(r.scan_iter(f"{prefix}:key:*", count=1000)) == set(keys)

    with r.lock(f"{prefix}:lock", timeout=60) as lock:
        assert not r.lock(lock.name).acquire(blocking=False)
        assert lock.extend(10) and lock.reacquire()
    assert not lock.locked()


options = {"host": "127.0.0.1", "port": int(sys.argv[1]), "decode_responses": True}
plain = [redis.Redis(protocol=2, **options), redis.Redis(protocol=3, db=1, client_name="rounds", **options)]
cluster = redis.RedisCluster(**options)
assert len(cluster.get_primaries()) >= 3
for line in sys.stdin:
    name = line.strip()
    for r in plain:
        work(r, f"python:{name}")
        assert r.client_info()["lib-name"].startswith("redis-py") and r.info()["loading"] == 0
    # It learns of a dead node by failing.
    for attempt in range(5):
        try:
            work(cluster, f"python-cluster:{name}:{attempt}")
            break
        except (redis.ConnectionError, redis.WatchError) as error:
            print(error, file=sys.stderr)
            cluster.nodes_manager.initialize()
    else:
        sys.exit("the cluster client has not recovered")
    print("done", name, flush=True)
