"""A queue of numbered jobs, in Lua scripts. Each job must be taken once, and in order.

Every call has its client's next turn. A script records its turn and result, so a repeat learns an unknown outcome.
"""

from collections import Counter
from functools import partial

from .clients import Client
from .cluster import Cluster
from .tally import Lost, Wrong
from .tasks import eventually
from .workload import Step, Workload, until_answered

# Returns the client's previous turn, a job or 0, and the number of jobs taken.
SCRIPT = """
local list, counter, record, turn = KEYS[1], KEYS[2], KEYS[3], tonumber(ARGV[2])
local last = cjson.decode(redis.call('HGET', record, 'last') or '[0, 0, 0]')
if last[1] ~= turn - 1 then return last end
local job, taken = turn, 0
if ARGV[1] == 'producer' then
  redis.call('RPUSH', list, job)
else
  job = tonumber(redis.call('LPOP', list) or 0)
  taken = redis.call('INCRBY', counter, math.min(job, 1))
end
redis.call('HSET', record, 'last', cjson.encode({turn, job, taken}))
return {last[1], job, taken}
"""


class Jobs(Workload):
    def __init__(self, cluster: Cluster, seed: str, name: str, prefix: str, placement: str = "spread") -> None:
        super().__init__(cluster, seed, name, f"--strong --durability os --placement {placement}")
        self.prefix = prefix
        self.turns: Counter[str] = Counter()
        self.pushed = 0
        # The worker and turn that took each job.
        self.takers: dict[int, tuple[str, int]] = {}
        client = self.client()
        self.digest, _ = until_answered(client, lambda: client.redis("SCRIPT", "LOAD", SCRIPT))

    def steps(self) -> list[tuple[Step, float]]:
        return [(self.push, 3), (partial(self.take, "worker1"), 2), (partial(self.take, "worker2"), 2)]

    def run(self, who: str, client: Client) -> tuple[int, int]:
        self.turns[who] += 1
        turn, keys = self.turns[who], [self.prefix + key for key in ("list", "taken", who)]
        call = partial(client.redis, "EVALSHA", self.digest, len(keys), *keys, who, turn)
        (last, job, taken), is_in_doubt = until_answered(client, call)
        if last < turn - 1:
            raise Lost(f"turn {turn} of {who} follows turn {last}")
        if last > (turn if is_in_doubt else turn - 1):
            raise Wrong(f"turn {turn} of {who} finds turn {last}: it was applied twice, or although it failed")
        return job, taken

    def push(self, client: Client) -> None:
        job, _ = self.run("producer", client)
        self.pushed = self.turns["producer"]
        if job != self.pushed:
            raise Wrong(f"job {self.pushed} was pushed as {job}")

    def take(self, who: str, client: Client) -> bool:
        pushed, taken_before = self.pushed, len(self.takers)
        job, taken = self.run(who, client)
        if not job:
            if taken < max(pushed, taken_before):
                raise Lost(f"the queue is empty after {taken} of {pushed} jobs")
            return False
        taker = who, self.turns[who]
        if self.takers.setdefault(job, taker) != taker:
            raise Wrong(f"job {job} went to {self.takers[job]} and to {taker}")
        if job != taken or not taken_before < job <= self.turns["producer"]:
            raise Wrong(f"job {job} came in place {taken}, after {taken_before} others")
        self.tally.count("progress")
        return True

    def settle(self, client: Client) -> None:
        # Under faults NOSCRIPT is only a failure: a node that is cut off cannot fetch the script.
        exists = partial(client.redis, "SCRIPT", "EXISTS", self.digest)
        if not eventually(lambda: until_answered(client, exists)[0] == [1]):
            raise Lost("the script is not known")
        while self.take("worker1", client):
            pass
        if missing := [job for job in range(1, self.pushed + 1) if job not in self.takers]:
            raise Lost(f"no worker got the jobs {missing}")
