"""Runs jobs through one queue without a backlog. A job is LPUSH, LMOVE and LPOP of 200 bytes.

Each connection sends a pipeline of jobs, and waits for the replies before it sends the next.

    bench/jobs.py PORT CONNECTIONS JOBS PIPELINE
"""

import selectors
import socket
import sys

ELEMENT = "j" * 200
JOB = [
    ["LPUSH", "{jobs}:queue", ELEMENT],
    ["LMOVE", "{jobs}:queue", "{jobs}:running", "RIGHT", "LEFT"],
    ["LPOP", "{jobs}:running"],
]
REQUEST = "".join(f"*{len(words)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in words) for words in JOB).encode()
# The replies to a job are a number and two bulk strings.
REPLY_LINES = 5


def main(port: int, connections: int, jobs: int, pipeline: int) -> None:
    selector = selectors.DefaultSelector()
    awaited_lines: dict[socket.socket, int] = {}

    def send(connection: socket.socket) -> None:
        nonlocal jobs
        count = min(pipeline, jobs)
        jobs -= count
        awaited_lines[connection] = count * REPLY_LINES
        connection.sendall(REQUEST * count)

    for _ in range(connections):
        connection = socket.create_connection(("127.0.0.1", port))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        selector.register(connection, selectors.EVENT_READ, connection)
        send(connection)
    while any(awaited_lines.values()):
        for key, _ in selector.select():
            replies = key.data.recv(1 << 16)
            # Only an error or a nil contains a minus sign.
            if not replies or b"-" in replies:
                sys.exit(f"a job has failed: {replies[replies.find(b'-') :][:200]!r}")
            awaited_lines[key.data] -= replies.count(b"\n")
            if awaited_lines[key.data] == 0:
                send(key.data)


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(*map(int, sys.argv[1:]))
