#!/usr/bin/env bash
# Measures what a client feels of a log that nobody reads, of bursts of connections, and of slow readers.
#
#   bench/crowds.sh [--seconds 10] [--connects 1000] [--readers 300] [--nodes 3]
#
# One client puts and gets small values at one node over HTTP, 100 times a second; times count from when each
# request was due. Prints its p50, p99 and slowest time, undisturbed and while that node meets each of these:
# its log is a full pipe; each second --connects connections open at once, half of them to each of its ports; each
# second --readers new clients ask for a value of 1 MiB and do not read it.
# Exits with 1 if a p99 is 100 ms or more, or a request fails. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=10 connects=1000 readers=300 nodes=3
parse_options --seconds --connects --readers --nodes -- "$@"

# The first node logs into a pipe that stays open, and is never read.
mkfifo "$dir/1.log"
exec 9<>"$dir/1.log"
start_manager manager --rep 3 --min-nodes "$nodes"
for node in $(seq "$nodes"); do start_node "$node"; done
await_nodes "$nodes"
ulimit -n "$(ulimit -Hn)"

python3 - "$dir/1.log" "$(address "$dir/1.out")" "$(sed -n 's|.*HTTP at http://\(.*\)/$|\1|p' "$dir/1.out")" \
  "$seconds" "$connects" "$readers" <<'P'
import contextlib, http.client, os, signal, socket, sys, time

# Several keys, so that a node of a larger cluster forwards its share of the requests.
KEYS = 10
log = sys.argv[1]
native, web = ((text.split(":")[0], int(text.split(":")[1])) for text in sys.argv[2:4])
seconds, connects, readers = float(sys.argv[4]), int(sys.argv[5]), int(sys.argv[6])
client = http.client.HTTPConnection(*web, timeout=10)

def ask(method, key, body=None):
    client.request(method, f"/v1/kv/{key}", body)
    response = client.getresponse()
    response.read()
    return response.status == 200

def fill_log():
    pipe = os.open(log, os.O_WRONLY | os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True: os.write(pipe, b"\n")
    os.close(pipe)
    # The node logs a warning about each of these.
    sockets = [socket.create_connection(native) for _ in range(2)]
    for each, text in zip(sockets, (b"PING\r\n", b"GET / HTTP/1.0\r\n\r\n")): each.send(text)
    return sockets

def connect_at_once():
    sockets = [socket.socket() for _ in range(connects)]
    for at, each in enumerate(sockets):
        each.setblocking(False)
        each.connect_ex((native, web)[at % 2])
    return sockets

def ask_and_do_not_read():
    sockets = [socket.socket() for _ in range(readers)]
    for each in sockets:
        each.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        each.connect(web)
    for at, each in enumerate(sockets):
        each.send(b"GET /v1/kv/large%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % (at % KEYS))
    return sockets

def measure(name, disturb):
    child = os.fork()
    if child == 0:
        try:
            while True:
                sockets = disturb()
                time.sleep(0.7)
                for each in sockets: each.close()
                time.sleep(0.3)
        except OSError as error:
            print(f"{name}: {error}", file=sys.stderr)
        finally:
            os._exit(1)
    times, errors, start = [], 0, time.monotonic()
    try:
        for at in range(int(seconds * 100)):
            due = start + at / 100
            time.sleep(max(0, due - time.monotonic()))
            key = f"small{at // 2 % KEYS}"
            errors += not (ask("GET", key) if at % 2 else ask("PUT", key, b"1"))
            times.append((time.monotonic() - due) * 1000)
    finally:
        os.kill(child, signal.SIGKILL)
    was_disturbed = os.WIFSIGNALED(os.waitpid(child, 0)[1])
    times.sort()
    p50, p99 = times[len(times) // 2], times[len(times) * 99 // 100]
    print(f"{name:<24} p50 {p50:6.2f}   p99 {p99:7.2f}   slowest {times[-1]:7.2f} ms   errors {errors}", flush=True)
    return was_disturbed and p99 < 100 and errors == 0

assert all(ask("PUT", f"large{at}", os.urandom(1 << 20)) for at in range(KEYS))
stages = [("undisturbed", list), ("the log's pipe full", fill_log), (f"{connects} connects at once", connect_at_once),
          (f"{readers} slow readers", ask_and_do_not_read)]
kept = all([measure(*stage) for stage in stages])
sys.exit(0 if kept or os.environ.get("GTSTORE_BENCH_SMOKE") else 1)
P
