"""Prometheus' redis_exporter: a scrape succeeds, and has the server's figures and those of a key."""

import http.client
import socket
import subprocess

from common import PATIENCE, URL, equal, until
from redis import Redis

Redis.from_url(URL).rpush("exporter:queue", "a", "b", "c")
# A connection in TIME_WAIT keeps the system from giving the port to another socket before the exporter listens.
with socket.create_server(("127.0.0.1", 0)) as free, socket.create_connection(free.getsockname()):
    free.accept()[0].close()
    address = f"127.0.0.1:{free.getsockname()[1]}"


def scrape():
    connection = http.client.HTTPConnection(address, timeout=PATIENCE)
    try:
        connection.request("GET", "/metrics")
    except ConnectionRefusedError:
        return None
    lines = connection.getresponse().read().decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))


options = ["-redis.addr", URL, "-web.listen-address", address, "-check-single-keys", "db0=exporter:queue"]
exporter = subprocess.Popen(["prometheus-redis-exporter", *options])
try:
    metrics = until(scrape)
finally:
    exporter.terminate()
equal(metrics["redis_up"], "1")
equal(metrics['redis_exporter_last_scrape_error{err=""}'], "0")
equal(metrics['redis_key_size{db="db0",key="exporter:queue"}'], "3")
for name in "redis_connected_clients", "redis_memory_used_bytes", 'redis_commands_total{cmd="rpush"}':
    assert float(metrics[name]) > 0, name
