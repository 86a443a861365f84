#!/usr/bin/env bash
# How soon a blocked BRPOP has its element: on three nodes, beside Redis with two replicas and `appendonly yes`. Needs
# redis-server and redis-cli.
#
#   bench/wake.sh [--pushes N] [--idle N] [--seconds N]
#
# Producer and worker take each pair of nodes in turn. A wake is timed from the sending of the push, and from its reply;
# an element that comes before that reply counts as 0. Then --idle clients wait on four lists for --seconds.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh
pushes=1800 idle=300 seconds=5
parse_options --pushes --idle --seconds -- "$@"

start_manager manager --http off
for node in node-{1,2,3}; do start_node "$node" --http off; done
await_nodes 3
ours=${started[*]}
ports=$(sed -n 's/.*Redis protocol at .*://p' "$dir"/node-?.out)

start_redis redis-server

# measure NAME PORTS PIDS
measure() {
  python3 - "$@" "$pushes" "$idle" "$seconds" <<'PYTHON'
import glob, itertools, select, socket, sys, time

name, ports, pids, pushes, idle, seconds = sys.argv[1:]
ports, pushes = ports.split(), int(pushes)


def connect(port):
    conn = socket.create_connection(("127.0.0.1", int(port)), timeout=30)
    conn.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return conn


def cpu_us():
    paths = [path for pid in pids.split() for path in glob.glob(f"/proc/{pid}/task/*/schedstat")]
    return sum(int(open(path).read().split()[0]) for path in paths) / 1000


def wake(producer, worker):
    worker.sendall(b"BRPOP queue 0\r\n")
    time.sleep(0.005)
    sent, times = time.monotonic(), {}
    producer.sendall(b"LPUSH queue job\r\n")
    while len(times) < 2:
        ready = select.select([producer, worker], [], [], 30)[0]
        assert ready, "no reply"
        times.update(dict.fromkeys(ready, time.monotonic()))
        for conn in ready:
            reply = conn.recv(1000)
            assert reply[:1] in (b":", b"*"), reply
    return times[worker] - sent, max(times[worker] - times[producer], 0)


pairs = [(connect(one), connect(other)) for one in ports for other in ports]
for pair in pairs:
    wake(*pair)
before = cpu_us()
times = [wake(*pair) for pair in itertools.islice(itertools.cycle(pairs), pushes)]
each_us = (cpu_us() - before) / pushes
waiters = [connect(ports[at % len(ports)]) for at in range(int(idle))]
for at, conn in enumerate(waiters):
    conn.sendall(b"BRPOP a%d b c d 0\r\n" % at)
time.sleep(float(seconds) / 5)
before = cpu_us()
time.sleep(float(seconds))
percent = (cpu_us() - before) / float(seconds) / 1e4
ms = [sorted(column)[pushes * share // 100] * 1000 for column in zip(*times) for share in (50, 99)]
print(f"{name:8}" + "".join(f"{figure:13.2f}" for figure in ms) + f"{each_us:13.0f}{percent:13.2f}")
PYTHON
}

redis-server --version | cut -d' ' -f1-3
printf '%-8s%13s%13s%13s%13s%13s%13s\n' '' \
  'push p50 ms' 'push p99 ms' 'reply p50 ms' 'reply p99 ms' 'CPU us/job' 'idle CPU %'
measure GTStore "$ports" "$ours"
measure Redis "$primary" "${started[*]:4}"
