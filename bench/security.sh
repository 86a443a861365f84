#!/usr/bin/env bash
# Measures what encryption costs, and what a client feels of wrong logins and of half-open handshakes.
#
#   bench/security.sh [--seconds 5] [--rounds 5] [--rate 5000] [--logins 100] [--handshakes 1000] [--nodes 3]
#
# An open and a closed cluster take turns under 50 connections with 16 requests in flight on each; prints the servers'
# processor time for a request. Then the closed one serves --rate requests a second, undisturbed and while one node
# meets each of these: --logins wrong passwords a second, each on a new TLS connection; --handshakes connections that
# stop after the first message of TLS, and are replaced every 4 seconds. Each figure is the median of --rounds.
# Exits with 1 if encryption takes over 1.3 times the processor time, a p99 grows over 1.2 times, or a request fails.
# Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=5 rounds=5 rate=5000 logins=100 handshakes=1000 nodes=3
parse_options --seconds --rounds --rate --logins --handshakes --nodes -- "$@"
ulimit -n "$(ulimit -Hn)"

start_manager open --rep 3 --min-nodes "$nodes"
for node in $(seq "$nodes"); do start_node "open$node"; done
await_nodes "$nodes"
open="$GTSTORE_MANAGER ${started[*]}"

"$bin/gtstore" certs init "$dir/tls" >/dev/null 2>&1
start_manager closed --rep 3 --min-nodes "$nodes" --tls "$dir/tls"
export GTSTORE_TLS=$dir/tls/admin
for node in $(seq "$nodes"); do
  invitation=$("$bin/gtstore" certs invite node "n$node" 2>/dev/null)
  GTSTORE_INVITATION=$invitation start_node "closed$node" --tls "$dir/tls$node"
done
await_nodes "$nodes"
closed="$GTSTORE_MANAGER ${started[*]:nodes+1}"
# A user with rights by prefix, so that the check of every key is part of the cost.
echo 'the right password' | "$bin/gtstore" user add ann --password-stdin --read 'default/load:*' \
  --write 'default/load:*' >/dev/null 2>&1
token=$("$bin/gtstore" token create ann 2>/dev/null)
mkdir "$dir/ca"
cp "$dir/tls/ca.pem" "$dir/ca"

TOKEN=$token python3 - "$bin/gtstore-load" "$dir/ca" "$open" "$closed" "$(address "$dir/closed1.out")" \
  "$(sed -n 's|.*HTTP at https*://\(.*\)/$|\1|p' "$dir/closed1.out")" \
  "$seconds" "$rounds" "$rate" "$logins" "$handshakes" <<'P'
import base64, contextlib, itertools, json, os, signal, socket, ssl, statistics, subprocess, sys, time

program, ca = sys.argv[1:3]
native, web = ((text.split(":")[0], int(text.split(":")[1])) for text in sys.argv[5:7])
seconds, rounds, rate, logins, handshakes = float(sys.argv[7]), *map(int, sys.argv[8:12])
clusters = {"open": (sys.argv[3].split(), {"GTSTORE_TLS": "off"}),
            "closed": (sys.argv[4].split(), {"GTSTORE_TLS": ca, "GTSTORE_TOKEN": os.environ["TOKEN"]})}
context = ssl.create_default_context(cafile=f"{ca}/ca.pem")
MEMBER = "member.gtstore.internal"
errors = 0

def load(cluster, *options):
    global errors
    (manager, *_), environment = clusters[cluster]
    command = [program, "--manager", manager, "--keys", "10000", "--duration", str(seconds), "-o", "json", *options]
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    if not done.stdout: sys.exit(done.stderr)
    result = json.loads(done.stdout)
    errors += result["error_count"]
    return result

def cpu_us(cluster):
    ticks = sum(int(field) for pid in clusters[cluster][0][1:] for field in open(f"/proc/{pid}/stat").read().split()[13:15])
    return ticks * 1e6 / os.sysconf("SC_CLK_TCK")

def cost(cluster):
    before = cpu_us(cluster)
    result = load(cluster, "--conns", "50", "--pipeline", "16")
    return (cpu_us(cluster) - before) / result["operations"]

def guess(count):
    start, waiting = time.monotonic(), []
    for at in itertools.count():
        time.sleep(max(0, start + at / logins - time.monotonic()))
        login = base64.b64encode(b"ann:" + os.urandom(8).hex().encode())
        waiting.append(context.wrap_socket(socket.create_connection(web), server_hostname=MEMBER))
        waiting[-1].send(b"GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic %s\r\n\r\n" % login)
        # Each stays for a second, so that its check is not called off.
        if len(waiting) > logins: waiting.pop(0).close()
        count()

def stop_halfway(count):
    first = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), first, server_hostname=MEMBER).do_handshake()
    first, start, waiting = first.read(), time.monotonic(), []
    for at in itertools.count():
        # All are opened at once. Then each is replaced before the server gives up on it.
        time.sleep(max(0, start + (at - handshakes) * 4 / handshakes - time.monotonic()))
        waiting.append(socket.create_connection((native, web)[at % 2]))
        waiting[-1].send(first)
        if len(waiting) > handshakes: waiting.pop(0).close()
        count()

def p99_us(disturb):
    """The p99 beside a disturbance, and how many connections that has made."""
    counted, counter = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            # It stands for another machine, so it takes only processor time that is left over.
            os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
            disturb(lambda: os.write(counter, b".")) if disturb else signal.pause()
        except OSError as error:
            print(error, file=sys.stderr)
        finally:
            os._exit(1)
    os.close(counter)
    try:
        time.sleep(1)
        result = load("closed", "--conns", "50", "--pipeline", "16", "--rate", str(rate), "--ratio", "1")
    finally:
        os.kill(child, signal.SIGKILL)
    if not os.WIFSIGNALED(os.waitpid(child, 0)[1]): sys.exit("the disturbance has ended early")
    with os.fdopen(counted, "rb") as dots: return result["get"]["p99_us"], len(dots.read())

def report(name, unit, figures, base, bound, note=""):
    ratio = statistics.median(figures) / statistics.median(base)
    print(f"{name:<32} {statistics.median(figures):8.2f} {unit} ({min(figures):.2f} to {max(figures):.2f})"
          f"   {ratio:.2f} times{note}", flush=True)
    return ratio <= bound

for cluster in clusters: load(cluster, "--fill", "--pipeline", "16")
plain, encrypted = zip(*((cost("open"), cost("closed")) for _ in range(rounds)))
kept = [report(name, "us a request", figures, plain, 1.3) for name, figures in (("open", plain), ("secure", encrypted))]

stages = {"undisturbed": None, f"{logins} wrong logins a second": guess, f"{handshakes} half-open handshakes": stop_halfway}
measured = [list(zip(*stage)) for stage in zip(*([p99_us(disturb) for disturb in stages.values()] for _ in range(rounds)))]
for name, (figures, counts) in zip(stages, measured):
    note = f", {min(counts)} connections or more in a round" if min(counts) else ""
    kept.append(report(name, "us at p99   ", figures, measured[0][0], 1.2, note))
if os.environ.get("GTSTORE_BENCH_SMOKE"): sys.exit()
for (_, counts), least in zip(measured[1:], (0.9 * logins * (1 + seconds), handshakes)):
    if min(counts) < least: sys.exit("a disturbance has got too little CPU time; lower --rate")
print(f"{errors} requests failed")
sys.exit(0 if all(kept) and errors == 0 else 1)
P
