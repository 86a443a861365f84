"""A job queue in Redis database 0, whose clients know only sentinels and connect to the master that one names."""

from .clients import REDIS_PORT, Client, Failed, Unanswered
from .cluster import Cluster
from .containers import Server
from .jobs import Jobs
from .tally import Tally, Wrong
from .tasks import eventually
from .workload import until_answered


def ask_for_master(sentinel: Client) -> Server:
    try:
        address = sentinel.exchange("SENTINEL", "get-master-addr-by-name", "mymaster")
    except (Unanswered, OSError) as error:
        raise Failed(f"the sentinel {sentinel.node.name} does not answer: {error}") from error
    finally:
        sentinel.close()
    if not address:
        raise Failed(f"the sentinel {sentinel.node.name} names no master")
    for node in sentinel.cluster.all_nodes:
        if address == [node.peer_host, str(REDIS_PORT)]:
            return node
    raise Wrong(f"the sentinel {sentinel.node.name} names {address}, which is no node")


class MasterClient(Client):
    def choose(self, port: int) -> Server:
        if port != REDIS_PORT:
            return super().choose(port)
        return ask_for_master(Client(self.cluster, self.keyspace, self.token, self.tally, self.random.random()))


class SentinelJobs(Jobs):
    def __init__(self, cluster: Cluster, seed: str) -> None:
        super().__init__(cluster, seed, "redis-0", prefix="jobs:", placement="together")

    def client(self, tally: Tally | None = None) -> Client:
        return MasterClient(self.cluster, self.name, self.token, tally or self.tally, self.random.random())

    def masters(self, sentinels: list[Server]) -> set[Server | None]:
        """The masters that these nodes name. None stands for no answer."""
        named: set[Server | None] = set()
        for sentinel in sentinels:
            client = super().client()
            client.only = sentinel
            try:
                named.add(ask_for_master(client))
            except Failed:
                named.add(None)
        return named

    def await_master(self) -> Server:
        sentinel = super().client()
        return until_answered(sentinel, lambda: ask_for_master(sentinel))[0]

    def settle(self, client: Client) -> None:
        nodes = self.cluster.nodes
        if not eventually(lambda: self.masters(nodes) in [{node} for node in nodes]):
            names = [master and master.name for master in self.masters(nodes)]
            raise Wrong(f"the sentinels do not agree on one member: {names}")
        super().settle(client)
