#!/usr/bin/env bash
# What clients see when a node fails. Every node has a network namespace of its own, which nothing outside can reach.
# Needs root, iproute2, nftables and Python 3.11. bench/README.md has the method.
#
#   bench/failover.sh [compare] [--rounds 2] [--faults kill,hang,pause,dead,outage,cut] [--peer valkey-server]
#                               [--durability sync] [--rtt-ms 2]
#   bench/failover.sh libraries [--libraries sidekiq,celery,rq] [--durabilities sync] [--count 10]
#                               [--faults kill,hang,dead,outage] [--rtt-ms 2]
#   bench/failover.sh orderly   [--jobs 1000000] [--restarts 6]
#   bench/failover.sh judge
#
#   compare     GTStore and Valkey with Sentinel take turns through the same faults, under the same clients. It prints
#               the writes and jobs that were lost, the jobs that came twice, the extra tokens of mutexes, and the
#               pause. It fails if GTStore has lost a write or a job. --peer names Valkey's program, or redis-server.
#               It takes about 7 minutes.
#   libraries   25 busy workers of a job library go through --count faults for each durability. It fails if a job is
#               lost or has failed, or if Sidekiq or Celery gets one later than 15 seconds after a fault or repeats more
#               than two for each connection. It also knows bullmq. Needs tests/applications/install.sh, and 10 minutes.
#   orderly     Workers and one-shot clients take jobs while the nodes are stopped and started in turn. It fails if a
#               job is lost or comes twice. It takes about 3 minutes.
#   judge       Tests the judge on histories with known losses. It needs only Python.
#
# The faults:
#
#   kill     The server is killed.
#   hang     The server stands still, while its machine and its clocks go on.
#   pause    The machine is paused: its processes and clocks stand still, and it is silent. Needs cc and x86-64.
#   dead     The machine falls silent, and later boots without its processes and connections.
#   outage   The machine is off the network, and then back as it was.
#   cut      The machine reaches its clients, but not the other nodes.
#
# --rtt-ms is added to the round trip between nodes. With --keep DIR, the logs and the data stay in that new directory.
set -euo pipefail
cd "$(dirname "$0")/.."
export PYTHONPATH=$PWD/bench
case " $* " in
  *" -h "* | *" --help "*) sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0" && exit 2 ;;
esac
python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' || { echo "this needs Python 3.11 or later" >&2; exit 1; }
[ "$*" != judge ] || exec python3 -Bm unittest failover.judge_test
exec python3 -Bum failover "$@"
