"""The other client of bench/backlog.sh. It sends a SET every 5 ms, and ends at an error.

It prints each wait that is the longest so far, in milliseconds.

  bystander.py HOST:PORT
"""

import math
import sys
import time

from resp import Redis


def main() -> None:
    redis, longest = Redis.at(sys.argv[1]), 0.0
    while True:
        began = time.monotonic()
        redis.ask("SET", "bystander", "here")
        waited = time.monotonic() - began
        if waited > longest:
            longest = waited
            print(math.ceil(longest * 1000), flush=True)
        time.sleep(0.005)


if __name__ == "__main__":
    main()
