"""Hosts in network namespaces around one router. The trial's own namespace is the host of the clients and the manager.

    clients --- router --- host 1, host 2, ...
                  |
                relay      only for packets from one numbered host to another

The router drops packets, so a cut begins in both directions at once, and no sender's kernel is told of it.
"""

import sys
from collections.abc import Iterable
from pathlib import Path

from . import clocks
from .processes import Process, output, require

CLIENTS = "10.80.0.2"
RELAY = [sys.executable, "-B", str(Path(__file__).with_name("relay.py"))]
IN_ROUTER = ["ip", "netns", "exec", "router"]
# Large packets are less work for the relay.
MTU = 9000


def configure(namespace: str | None, *commands: str) -> None:
    output("ip", *(["-n", namespace] if namespace else []), "-batch", "-", text="\n".join(commands) + "\n")


def plug(link: str, namespace: str | None, address: str) -> None:
    """Connects a namespace to the router, which gets the address 1 of its subnet."""
    gateway = address.rsplit(".", 1)[0] + ".1"
    configure(
        namespace,
        f"link add eth0 mtu {MTU} type veth peer name {link} mtu {MTU} netns router",
        f"address add {address}/24 dev eth0",
        "link set lo up",
        "link set eth0 up",
        f"route add default via {gateway}",
    )
    configure("router", f"address add {gateway}/24 dev {link}", f"link set {link} up")


class Host:
    def __init__(self, number: int, clocks_library: Path | None) -> None:
        self.name, self.address = f"host{number}", f"10.79.{number}.2"
        self.clocks = clocks.Clocks(clocks_library, self.name) if clocks_library else None
        self.prefix = ["ip", "netns", "exec", self.name, *(self.clocks.prefix if self.clocks else [])]
        self.boot()

    def boot(self) -> None:
        configure(None, f"netns add {self.name}")
        plug(self.name, self.name, self.address)

    def reboot(self) -> None:
        """Gives it a new network stack. The old one would go on sending what its dead processes had written."""
        configure("router", f"link delete {self.name}")
        configure(None, f"netns delete {self.name}")
        self.boot()

    def round_trip_ms(self, other: "Host") -> float:
        return float(output(*self.prefix, *RELAY, "probe", other.address))

    def count_clients(self) -> int:
        return len(output("ss", "-Htn", "state", "established", "dst", self.address).splitlines())

    def await_late_commands(self) -> None:
        """Waits while the clients' kernel is still sending to it on connections that they have closed."""
        sending = ["ss", "-Htn", "state", "fin-wait-1", "dst", self.address]
        require(lambda: not output(*sending), "closed connections are still sending")


class Network:
    def __init__(self, directory: Path, rtt_ms: float, can_pause: bool = False) -> None:
        self.is_delayed, self.count = rtt_ms > 0, 0
        self.clocks_library = clocks.build(directory) if can_pause else None
        # The names of the namespaces are then seen only by this trial.
        Path("/run/netns").mkdir(exist_ok=True)
        output("mount", "-t", "tmpfs", "none", "/run/netns")
        configure(None, "netns add router")
        # A packet that comes back from the relay is not on the link of its source, which the path filter forbids.
        settings = "echo 1 >ip_forward && echo 0 >conf/all/rp_filter && echo 0 >conf/default/rp_filter"
        output(*IN_ROUTER, "sh", "-c", f"cd /proc/sys/net/ipv4 && {settings}")
        plug("clients", None, CLIENTS)
        if self.is_delayed:
            link = f"link set relay mtu {MTU} txqueuelen 10000 up"
            configure("router", "tuntap add dev relay mode tun", link, "route add default dev relay table 1")
            Process(directory / "relay.log", *IN_ROUTER, *RELAY, "delay", "relay", str(rtt_ms / 2))
            require(lambda: "LOWER_UP" in output("ip", "-n", "router", "link", "show", "relay"), "no relay runs")

    def add_host(self) -> Host:
        self.count += 1
        host = Host(self.count, self.clocks_library)
        if self.is_delayed:
            configure("router", f"rule add iif {host.name} to 10.79.0.0/16 lookup 1")
        return host

    def cut(self, host: Host, others: Iterable[str]) -> None:
        """Drops all packets between a host and these addresses."""
        one, many = host.address, "{ " + ", ".join(others) + " }"
        rules = f"ip saddr {one} ip daddr {many} drop; ip saddr {many} ip daddr {one} drop;"
        table = f"table ip cuts {{ chain forward {{ type filter hook forward priority 0; {rules} }}; }}\n"
        output(*IN_ROUTER, "nft", "-f", "-", text=table)

    def heal(self) -> None:
        output(*IN_ROUTER, "nft", "delete", "table", "ip", "cuts")
