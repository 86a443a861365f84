"""redis-cli: --pipe, --scan, --bigkeys, --memkeys, --eval, and --cluster check where the server has CLUSTER."""

import pathlib
import subprocess

from common import URL, equal


def cli(*arguments, text=""):
    done = subprocess.run(["redis-cli", "-u", URL, *arguments], input=text, text=True, capture_output=True)
    assert done.returncode == 0, done
    return done.stdout


assert "errors: 0, replies: 500" in cli("--pipe", text="".join(f"RPUSH list-{n % 5} {n}\r\n" for n in range(500)))
cli("set", "large", "x" * 50_000)
equal(sorted(set(cli("--scan", "--pattern", "list-*").split())), [f"list-{n}" for n in range(5)])
for option in "--bigkeys", "--memkeys":
    assert any("Biggest string found" in line and "large" in line for line in cli(option).splitlines())
pathlib.Path("length.lua").write_text("return redis.call('llen', KEYS[1]) + ARGV[1]")
equal(cli("--eval", "length.lua", "list-0", ",", "1"), "101\n")
if "cluster_state" in cli("cluster", "info"):
    assert "All 16384 slots covered" in cli("--cluster", "check", URL.split("/")[2])
