#!/usr/bin/env bash
# One of five nodes is down for minutes under full write load. Measures hints, their cap, and recovery.
#
#   bench/away-node.sh [--seconds 600] [--conns 50] [--hint-bytes 64MiB] [--keys 400000] [--value-bytes 1000]
#
# A node is killed while puts run at full speed. It restarts under the same load, which then ends. Prints:
# - client throughput and errors;
# - the peak hint bytes and disk usage of any node;
# - the time from the restart until hints were delivered and all copies were equal (a repair sends nothing);
# - whether each node's hint counters add up: missed = kept + delivered + dropped;
# - every failure detector verdict (those not about the killed node are false alarms).
# N = 3, R = W = 2. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=600 conns=50 hint_bytes=64MiB keys=400000 value_bytes=1000
parse_options --seconds --conns --hint-bytes='a size' --keys --value-bytes -- "$@"
: "${hint_bytes:?--hint-bytes takes a size}"

start_manager manager --rep 3
for node in 1 2 3 4 5; do start_node "$node" --hint-bytes "$hint_bytes"; done
await_nodes 5
away=${started[5]}
port=$(address "$dir/5.out"); port=${port##*:}

load() { "$bin/gtstore-load" --keys "$keys" --value-bytes "$value_bytes" --ratio 0 --conns "$conns" --pipeline 4 -o json "$@" 2>/dev/null || true; }
load --ops "$keys" >/dev/null
load --duration "$((seconds + (seconds < 8 ? seconds : 8) + 2))" >"$dir/load" &
loading=$!
sleep 2
stop KILL "$away"
killed=$SECONDS
hint_most=0 disk_most=0
look() {
  local hints disk
  hints=$("$bin/gtstore" hints -o json 2>/dev/null | python3 -c 'import json,sys; print(max([h["bytes"] for h in json.load(sys.stdin)["hints"]] or [0]))' || echo 0)
  disk=$( (du -sb --exclude="spare*" "$dir"/[1-4] 2>/dev/null || true) | sort -n | tail -1 | cut -f1)
  [ "$hints" -gt "$hint_most" ] && hint_most=$hints
  [ "$disk" -gt "$disk_most" ] && disk_most=$disk
  return 0
}
until [ "$((SECONDS - killed))" -ge "$seconds" ]; do sleep 1; look; done
listen=127.0.0.1:$port start_node 5 --hint-bytes "$hint_bytes"
wait "$loading"
ended=$SECONDS
until "$bin/gtstore" health >/dev/null 2>&1; do sleep 0.5; look; done
well=$((SECONDS - ended))
rounds=0
while :; do
  rounds=$((rounds + 1))
  "$bin/gtstore" repair -o json >"$dir/repair"
  sent=$(python3 -c "import json; print(sum(n['sent'] + n['fetched'] for n in json.load(open('$dir/repair'))['nodes']))")
  [ "$sent" = 0 ] && break
  [ "$rounds" -lt 20 ] || break
done
equal=$((SECONDS - ended))
"$bin/gtstore" hints -o json >"$dir/hints"
verdicts=$(grep -hoE 'node [0-9]+ (is down|does not answer this node).*' "$dir"/[1-5].log | sort | uniq -c || true)
python3 - "$dir" "$hint_most" "$disk_most" "$well" "$equal" "$rounds" "$sent" <<'P'
import json, sys
dir, hint_most, disk_most, well, equal, rounds, sent = sys.argv[1], *map(int, sys.argv[2:])
load = json.load(open(f"{dir}/load"))
print(f"{load['ops_per_second']:.0f} puts/s, {load['error_count']} errors {load['errors'] or ''}, {load['asked_again']} asked again; p99 {load['put']['p99_us']/1e3:.2f} ms")
print(f"hints: at most {hint_most / 2**20:.1f} MiB kept by a node for the one away; disk of a node at most {disk_most / 2**20:.0f} MiB")
print(f"after the load: all well in {well} s; a repair finds nothing left after {equal} s ({rounds} rounds, {sent} keys sent in the last)")
hints = json.load(open(f"{dir}/hints"))["hints"]
for h in hints:
    fine = h["missed"] == h["hints"] + h["delivered"] + h["dropped"]
    print(f"node {h['holder']} for {h['owed_to']}: missed {h['missed']} = kept {h['hints']} + delivered {h['delivered']} + dropped {h['dropped']}: {'adds up' if fine else 'DOES NOT ADD UP'}")
P
echo "verdicts: ${verdicts:-none}"
