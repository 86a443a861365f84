"""The Redis client of the programs beside it."""

import socket
from typing import Self


class Refused(SystemExit):
    """An error reply. Unless it is caught, it ends the program with a message."""

    def __init__(self, command: str, error: str) -> None:
        super().__init__(f"{command[:40]}: {error}")
        self.error = error


class Redis:
    """One connection. A reply is its text without the type, or None for nil. Of an array only the length is read."""

    def __init__(self, connection: socket.socket) -> None:
        self.socket, self.replies = connection, connection.makefile("rb")

    @classmethod
    def at(cls, address: str, timeout: float | None = None) -> Self:
        host, port = address.rsplit(":", 1)
        connection = socket.create_connection((host, int(port)), timeout)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return cls(connection)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.replies.close()
        self.socket.close()

    def ask(self, *words: str) -> str | None:
        """Sends one command, whose ASCII words may contain spaces."""
        self.socket.sendall("".join([f"*{len(words)}\r\n", *(f"${len(w)}\r\n{w}\r\n" for w in words)]).encode())
        return self.reply(words[0])

    def number(self, *words: str) -> int:
        return int(self.ask(*words) or "")

    def elements(self, length: str | None) -> list[str | None]:
        """Reads the elements of a flat array, whose length was the last reply."""
        return [self.reply("an element") for _ in range(int(length or 0))]

    def run(self, *commands: str) -> list[str | None]:
        """Sends inline commands as one pipeline."""
        self.socket.sendall("".join(f"{command}\r\n" for command in commands).encode())
        return [self.reply(command) for command in commands]

    def reply(self, command: str) -> str | None:
        line = self.replies.readline().decode()
        if line in ("$-1\r\n", "*-1\r\n"):
            return None
        if line.startswith("$") and line.endswith("\r\n"):
            line = "$" + self.replies.read(int(line[1:]) + 2).decode()
        if not line.endswith("\r\n"):
            raise ConnectionError(f"{command[:40]}: the connection was closed")
        if line.startswith("-"):
            raise Refused(command, line[1:-2])
        return line[1:-2]
