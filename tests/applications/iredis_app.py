"""iredis: commands, and its own PEEK."""

import os
import subprocess
import sys

from common import URL, equal


def iredis(line):
    command = [sys.executable, "-c", "from iredis.entry import main; main()", "--url", URL]
    return subprocess.check_output(command, input=line, text=True, env={**os.environ, "HOME": os.getcwd()})


equal(iredis("hset iredis:ann city Oslo").strip(), "1")
peeked = iredis("peek iredis:ann")
assert "hash" in peeked and "Oslo" in peeked, peeked
