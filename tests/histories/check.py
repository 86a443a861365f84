#!/usr/bin/env python3
"""Sends rounds of concurrent commands to database 0, and asks whether one Redis could have given the replies.

IT DELETES ALL KEYS OF THAT DATABASE, and sets `notify-keyspace-events`. A seed fixes the commands, but not the timing.
"""

import argparse
import re
import select
import socket
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import count
from random import Random

from mixes import FORMS, LAST_READS, RACES, SIZES, TOPICS, Mix, waker
from model import Command, Log, Refusal, Reply, brief, difference

BURSTS = 12
# While a large burst is unanswered, the other connections go on for up to this many bursts.
BURSTS_MAX = 150
PATIENCE_S = 30
REFUSAL = re.compile(r"TRYAGAIN|CLUSTERDOWN|OOM|EXECABORT|ERR too |ERR .*(inside|in a) (a )?(MULTI|transaction)")
clock = count()


class Connection:
    """Records what it sends and receives. No value may contain a line break."""

    def __init__(self, address: str, bursts: Iterator[list[Command]], protocol: int) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), PATIENCE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.bursts, self.log, self.answered, self.burst_count = bursts, Log(), 0, 0
        self.unread, self.is_in_string, self.arrays = "", False, list[tuple[str, int, list[Reply]]]()
        if protocol == 3:
            self.prepare(["HELLO", "3"])

    def fileno(self) -> int:
        return self.socket.fileno()

    def awaited(self) -> Command | None:
        return self.log.sent[self.answered][1] if self.answered < len(self.log.sent) else None

    def prepare(self, *commands: Command) -> None:
        """Runs commands that are no part of the history."""
        self.ask(list(commands))
        if errors := [it for _, it in self.log.received if isinstance(it, Refusal) or str(it)[0] == "-"]:
            raise ConnectionError(f"{commands} have got {errors}")
        self.log, self.answered = Log(), 0

    def ask(self, burst: list[Command]) -> None:
        self.send(burst)
        while self.awaited():
            self.receive()

    def send(self, burst: list[Command]) -> None:
        self.log.sent += [(next(clock), command) for command in burst]
        texts = (f"*{len(words)}\r\n" + "".join([f"${len(it)}\r\n{it}\r\n" for it in words]) for words in burst)
        self.socket.sendall("".join(texts).encode())

    def receive(self) -> None:
        if not (data := self.socket.recv(1 << 20)):
            raise ConnectionError("the server has closed a connection")
        *lines, self.unread = (self.unread + data.decode()).split("\r\n")
        for line in lines:
            kind, rest = line[:1], line[1:]
            if self.is_in_string:
                self.is_in_string = False
                self.take(line)
            elif kind == "_" or line in ("$-1", "*-1"):
                self.take(None)
            elif kind == "$":
                self.is_in_string = True
            elif kind in "*~>%" and rest == "0":
                self.take([])
            elif kind in "*~>%":
                self.arrays.append((kind, int(rest) * (2 if kind == "%" else 1), []))
            elif kind == "-":
                self.take(error(rest))
            else:
                self.take(int(rest) if kind == ":" else rest)

    def take(self, reply: Reply) -> None:
        while self.arrays:
            kind, length, items = self.arrays[-1]
            items.append(reply)
            if len(items) < length:
                return
            self.arrays.pop()
            reply = [items[at : at + 2] for at in range(0, length, 2)] if kind == "%" else items
        self.log.received.append((next(clock), reply))
        self.answered += not (isinstance(reply, list) and reply[:1] in (["message"], ["pmessage"]))


def error(text: str) -> str:
    if REFUSAL.match(text):
        return Refusal(text)
    if text.startswith(("ERR no such key", "ERR value is not an integer", "ERR increment or", "NOGROUP", "BUSYGROUP")):
        return "-" + text.split()[0]
    # Redis says UNBLOCKED only to a reader that was waiting when its stream was deleted.
    return "-NOGROUP" if text.startswith("UNBLOCKED") else "-" + text


def play(mix: Mix, addresses: list[str]) -> list[Log]:
    """One round, on new connections. The last of them empties the database, wakes readers, and reads the end."""
    random = Random(f"{mix.name} connections")
    with ExitStack() as sockets:
        connections = []
        for who, role in enumerate([*mix.roles(), mix.reader]):
            protocol = 3 if role == mix.subscriber else random.choice([2, 3])
            connections.append(Connection(random.choice(addresses), role(Random(f"{mix.name} {who}")), protocol))
            sockets.enter_context(connections[-1].socket)
        *players, helper = connections
        helper.prepare(["FLUSHDB"], ["CONFIG", "SET", "notify-keyspace-events", "K$g" * ("events" in mix.topics)])
        if "resubscribing" not in mix.races:
            for subscriber in players[3:]:
                subscriber.ask(next(subscriber.bursts))
        has_progressed = True
        while True:
            for player in players:
                is_large = mix.size and players[0].awaited()
                # Now and then, a connection sends more before it has all replies.
                unanswered = len(player.log.sent) - player.answered
                may_send = unanswered == 0 or (unanswered < 4 and random.random() < 0.1)
                if may_send and player.burst_count < (BURSTS_MAX if is_large else BURSTS):
                    player.burst_count += 1
                    player.send(next(player.bursts, []))
            wakers = [waker(command) for player in players if (command := player.awaited())]
            if not wakers and not helper.awaited():
                break
            if has_progressed and wakers and all(wakers) and not helper.awaited():
                helper.send([wakers[0] or []])
                has_progressed = False
            if not (ready := select.select(connections, [], [], PATIENCE_S)[0]):
                raise TimeoutError(f"no reply to {brief([it.awaited() for it in connections])}")
            for connection in ready:
                connection.receive()
                has_progressed |= connection is not helper
        helper.ask([it.split() for it in LAST_READS.split("|")])
        for player in players:
            # All messages must come before the reply.
            player.ask([["PING"]])
        return [it.log for it in connections]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("addresses", nargs="+", metavar="HOST:PORT")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--commands", type=int, default=20_000, help="how many to send, at least")
    parser.add_argument("--show", type=int, default=3, help="how many differences to explain")
    parser.add_argument("--without", action="append", default=[], choices=[*TOPICS, *FORMS, *RACES, *SIZES])
    options = parser.parse_args()
    rounds, commands, differences, refusals = 0, 0, 0, Counter[str]()
    while commands < options.commands:
        mix = Mix(options.seed, rounds, options.without)
        try:
            logs = play(mix, options.addresses)
        except OSError as failure:
            sys.exit(f"round {mix.name} ({mix}): {failure}")
        rounds, commands = rounds + 1, commands + sum(len(log.sent) for log in logs)
        refusals.update(it for log in logs for _, it in log.received if isinstance(it, Refusal))
        if found := difference(logs, "events" in mix.topics):
            differences += 1
            print(f"round {mix.name} differs: {mix}" + f"\n{found}" * (differences <= options.show), flush=True)
    for text, times in refusals.most_common():
        print(f"refused {times} times: {text}")
    print(f"{differences} differences in {rounds} rounds of {commands} commands, {refusals.total()} refused")
    # A server that refuses everything has no differences either.
    return int(differences > 0 or refusals.total() > commands / 10)


if __name__ == "__main__":
    sys.exit(main())
