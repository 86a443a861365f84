"""The delay between nodes, in user space because not every kernel has netem.

  relay.py delay DEVICE MS   holds each packet that is routed to a TUN device, and then hands it back to the kernel
  relay.py probe ADDRESS     prints the median round trip to a host, in milliseconds

It delays packets and not streams, so resets, refused connections and retransmissions stay the kernels' own.
"""

import fcntl
import os
import select
import socket
import statistics
import struct
import sys
import time
from collections import deque
from contextlib import suppress

# From linux/if_tun.h.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
PROBES = 51


def delay(device: str, seconds: float) -> None:
    # On a busy machine, a relay that waits for a core would add far more than it is asked to.
    with suppress(PermissionError):
        os.nice(-15)
    tun = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", device.encode(), IFF_TUN | IFF_NO_PI))
    held: deque[tuple[float, bytes]] = deque()
    while True:
        if select.select([tun], [], [], max(0, held[0][0] - time.monotonic()) if held else None)[0]:
            held.append((time.monotonic() + seconds, os.read(tun, 1 << 16)))
        while held and held[0][0] <= time.monotonic():
            os.write(tun, held.popleft()[1])


def round_trip_ms(address: str) -> float:
    """The other kernel refuses a connection to a closed port, so that no process there has to be scheduled."""
    with socket.socket() as probe:
        probe.settimeout(1)
        began = time.monotonic()
        probe.connect_ex((address, 9))
        return (time.monotonic() - began) * 1000


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["delay", name, milliseconds]:
            delay(name, float(milliseconds) / 1000)
        case ["probe", host]:
            print(statistics.median(round_trip_ms(host) for _ in range(PROBES)))
        case _:
            sys.exit(__doc__)
