"""A string that is long enough to be stored in pages, under SETBIT, SETRANGE, BITFIELD and APPEND.

No byte is written twice and each appended record is unique, so a write with an unknown outcome may land at any time.
The string is replaced after each round, which keeps the stored data from growing.
"""

import itertools
from functools import partial

from .clients import Client, Unknown
from .cluster import Cluster
from .tally import Lost, Wrong
from .workload import Step, Workload, until_answered

BASE_BYTES = 40_000
RECORD_BYTES = 100
BLANK = "a"
# Clearing this bit of a letter makes it a capital.
CASE_BIT = 2


class Strings(Workload):
    def __init__(self, cluster: Cluster, seed: str) -> None:
        super().__init__(cluster, seed, "strings", "--strong --durability os")
        self.numbers = itertools.count()
        self.begin(self.client())

    def begin(self, client: Client) -> None:
        self.key = f"string{next(self.numbers)}"
        self.unwritten = self.random.sample(range(BASE_BYTES), BASE_BYTES)
        # What the string must have: its first part, and the records behind that.
        self.base = [BLANK] * BASE_BYTES
        self.records: list[str] = []
        # What it may have: letters by their offsets, and records.
        self.letters_in_doubt: dict[int, str] = {}
        self.records_in_doubt: set[str] = set()
        until_answered(client, partial(client.redis, "SET", self.key, "".join(self.base), "NX"))

    def steps(self) -> list[tuple[Step, float]]:
        return [(self.use, 3)]

    def use(self, client: Client) -> None:
        client.random.choice([self.edit, self.edit, self.append, self.read])(client)

    def edit(self, client: Client) -> None:
        if not self.unwritten:
            return
        offset = self.unwritten.pop()
        # The letter that a command writes, its words, and its reply unless that is the string's length.
        commands: list[tuple[str, list[object], object]] = [
            (BLANK.upper(), ["SETBIT", self.key, 8 * offset + CASE_BIT, 0], 1),
            ("r", ["SETRANGE", self.key, offset, "r"], None),
            ("f", ["BITFIELD", self.key, "SET", "u8", f"#{offset}", ord("f")], [ord(BLANK)]),
        ]
        letter, words, expected = client.random.choice(commands)
        try:
            reply = client.redis(*words)
        except Unknown:
            self.letters_in_doubt[offset] = letter
            raise
        self.base[offset] = letter
        if expected is None:
            self.check_length(reply)
        elif reply != expected:
            raise Wrong(f"{words} answers {reply}")
        self.tally.count("progress")

    def append(self, client: Client) -> None:
        record = str(next(self.numbers)).ljust(RECORD_BYTES, "-")
        try:
            length = client.redis("APPEND", self.key, record)
        except Unknown:
            self.records_in_doubt.add(record)
            raise
        self.records.append(record)
        self.check_length(length)
        self.tally.count("progress")

    def read(self, client: Client) -> None:
        self.check(client.redis("GET", self.key) or "")

    def check_length(self, length: int) -> None:
        least = BASE_BYTES + RECORD_BYTES * len(self.records)
        if length < least:
            raise Lost(f"{self.key} has {length} bytes after {least}")
        if length > least + RECORD_BYTES * len(self.records_in_doubt):
            raise Wrong(f"{self.key} has {length} bytes, but only {least} are acknowledged")

    def check(self, text: str) -> None:
        self.check_length(len(text))
        for offset in [offset for offset, letter in self.letters_in_doubt.items() if text[offset] == letter]:
            self.base[offset] = self.letters_in_doubt.pop(offset)
        if not text.startswith("".join(self.base)):
            offset = next(offset for offset, letter in enumerate(self.base) if text[offset] != letter)
            verdict = Lost if text[offset] == BLANK else Wrong
            raise verdict(f"byte {offset} of {self.key} is {text[offset]!r}, and should be {self.base[offset]!r}")
        found = [text[at : at + RECORD_BYTES] for at in range(BASE_BYTES, len(text), RECORD_BYTES)]
        certain = [record for record in found if record not in self.records_in_doubt]
        if certain != self.records or len(set(found)) != len(found):
            raise Wrong(f"{self.key} ends in the records {[record.rstrip('-') for record in found[-20:]]}")
        self.records = found
        self.records_in_doubt.difference_update(found)

    def settle(self, client: Client) -> None:
        until_answered(client, partial(self.read, client))
        other = self.client()
        self.check(until_answered(other, partial(other.http, "GET", f"kv/{self.key}"))[0].text)
        other.close()
        until_answered(client, partial(client.redis, "DEL", self.key))
        self.begin(client)
