"""The faults of one host. bench/failover.sh describes them."""

import signal
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from .network import CLIENTS, Host
from .stores import Store

# A paused machine's wall clock stays behind for this long after the last late command has reached it.
CORRECTION_S = 1


@contextmanager
def kill(store: Store, host: Host) -> Iterator[None]:
    store.servers[host].stop(signal.SIGKILL)
    yield
    store.start(host)


@contextmanager
def hang(store: Store, host: Host) -> Iterator[None]:
    store.servers[host].send(signal.SIGSTOP)
    yield
    store.servers[host].send(signal.SIGCONT)


@contextmanager
def pause(store: Store, host: Host) -> Iterator[None]:
    assert host.clocks, "the network was made without `can_pause`"
    with ExitStack() as stopped:
        with outage(store, host):
            for process in store.processes(host):
                process.send(signal.SIGSTOP)
                stopped.callback(process.send, signal.SIGCONT)
            stopped.enter_context(host.clocks.stopped())
            yield
    host.await_late_commands()
    time.sleep(CORRECTION_S)
    host.clocks.correct_wall_clock()


@contextmanager
def dead(store: Store, host: Host) -> Iterator[None]:
    with outage(store, host):
        for process in store.processes(host):
            process.stop(signal.SIGKILL)
        yield
        host.reboot()
    store.start(host)


@contextmanager
def outage(store: Store, host: Host) -> Iterator[None]:
    store.network.cut(host, [CLIENTS, *(other.address for other in store.others(host))])
    yield
    store.network.heal()


@contextmanager
def cut(store: Store, host: Host) -> Iterator[None]:
    store.network.cut(host, [other.address for other in store.others(host)])
    yield
    store.network.heal()


FAULTS = {fault.__name__: fault for fault in (kill, hang, pause, dead, outage, cut)}
KINDS = list(FAULTS)


def fault(kind: str, store: Store, host: Host) -> AbstractContextManager[None]:
    """The fault lasts as long as the block of the `with`."""
    return FAULTS[kind](store, host)
