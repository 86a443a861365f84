"""Clocks that stand still while their host is paused. clocks.c applies them inside each process of the host."""

import struct
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .processes import output


def build(directory: Path) -> Path:
    """Returns the library to preload. Call it inside the trial's namespaces, since it mounts a file."""
    library, processors = directory / "clocks.so", directory / "cpuinfo"
    output("cc", "-O2", "-shared", "-fPIC", "-o", str(library), str(Path(__file__).with_name("clocks.c")), "-ldl")
    # With this flag, Valkey would read the processor's cycle counter, which no library can stop.
    processors.write_text(Path("/proc/cpuinfo").read_text().replace(" constant_tsc", ""))
    output("mount", "--bind", str(processors), "/proc/cpuinfo")
    return library


class Clocks:
    """The clocks of one host. A command that begins with `prefix` gets them."""

    def __init__(self, library: Path, host_name: str) -> None:
        self.file = library.with_name(f"{host_name}.clocks")
        self.prefix = ["env", f"LD_PRELOAD={library}", f"CLOCKS_FILE={self.file}"]
        self.monotonic_lag_ns = self.wall_lag_ns = 0
        self.file.touch()
        self.publish()

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """The time of the block does not count. No process of the host may run meanwhile."""
        began_ns = time.monotonic_ns()
        yield
        paused_ns = time.monotonic_ns() - began_ns
        self.monotonic_lag_ns += paused_ns
        self.wall_lag_ns += paused_ns
        self.publish()

    def correct_wall_clock(self) -> None:
        self.wall_lag_ns = 0
        self.publish()

    def publish(self) -> None:
        # The processes have mapped the file, so it must not be truncated.
        with self.file.open("r+b") as file:
            file.write(struct.pack("qq", self.monotonic_lag_ns, self.wall_lag_ns))
