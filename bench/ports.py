"""Ports for servers that cannot choose their own. Run as a program, it prints one."""

import socket


def reserve_port() -> int:
    """A free port of the loopback address, which the system gives to nobody else for a minute.

    A port that is merely closed again can go to the next socket that asks for any. So this leaves a connection in
    TIME_WAIT on it. A server with SO_REUSEADDR can listen there all the same.
    """
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        # The side that closes first is the one that waits.
        listener.accept()[0].close()
        return int(listener.getsockname()[1])


if __name__ == "__main__":
    print(reserve_port())
