"""The browser and the figures of bench/open-page.sh."""

import argparse
import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from itertools import cycle
from pathlib import Path
from statistics import median
from typing import Any

from ports import reserve_port

TABS = ["", "metrics", "cluster/nodes", "data/keyspaces", "activity/events", "cluster/ring", "cluster/network"]
# Resolves when the verdict and the nodes are drawn: the milliseconds, requests and bytes until then.
FIRST_VIEW = """window.firstView = new Promise((resolve) => {
  const look = () => {
    if (!document.querySelector('main a[href^="#/cluster/nodes/"]')) return requestAnimationFrame(look);
    const files = ["navigation", "resource"].flatMap((type) => performance.getEntriesByType(type));
    resolve([performance.now(), files.length, files.reduce((sum, file) => sum + file.encodedBodySize, 0)]);
  };
  look();
})"""


class Browser:
    """A session of chromedriver."""

    def __init__(self, port: int) -> None:
        self.port, self.path = port, "/session"
        args = ["--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking"]
        if os.getuid() == 0:
            args.append("--no-sandbox")  # It does not start as root otherwise.
        session = self.call("", capabilities={"alwaysMatch": {"goog:chromeOptions": {"args": args}}})
        self.path += "/" + session["sessionId"]

    def call(self, path: str, method: str = "POST", **body: object) -> Any:
        with closing(HTTPConnection("127.0.0.1", self.port)) as driver:
            driver.request(method, self.path + path, json.dumps(body))
            response = driver.getresponse()
            value = json.load(response)["value"]
        if response.status != 200:
            raise SystemExit(f"chromedriver: {value['message']}")
        return value

    def evaluate(self, expression: str) -> Any:
        return self.call("/execute/sync", script=f"return {expression}", args=[])

    def close(self) -> None:
        self.call("", "DELETE")


@contextmanager
def new_browser() -> Iterator[Browser]:
    port = reserve_port()
    with subprocess.Popen(["chromedriver", f"--port={port}"], stdout=subprocess.PIPE, text=True) as driver:
        try:
            next(line for line in driver.stdout or [] if "successfully" in line)
            with closing(Browser(port)) as browser:
                yield browser
        finally:
            driver.terminate()


def cpu_percent(pids: list[int], seconds: int) -> float:
    def used_ns() -> int:
        threads = (path for pid in pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat"))
        return sum(int(path.read_text().split()[0]) for path in threads)

    before = used_ns()
    time.sleep(seconds)
    return (used_ns() - before) / seconds / 1e7


def run_round(options: argparse.Namespace) -> list[float]:
    with new_browser() as browser:
        without = cpu_percent(options.pids, options.seconds)
        browser.call("/goog/cdp/execute", cmd="Page.addScriptToEvaluateOnNewDocument", params={"source": FIRST_VIEW})
        browser.call("/url", url=options.url)
        first_view = browser.evaluate("window.firstView")
        for page, tab in zip(range(options.pages), cycle(options.tabs)):
            # Windows and not tabs, because a hidden tab hardly polls.
            if page:
                browser.call("/window", handle=browser.call("/window/new", type="window")["handle"])
            browser.call("/url", url=f"{options.url}#/{tab}")
            browser.evaluate("document.addEventListener('visibilitychange', () => (window.wasHidden = true))")
        with_pages = cpu_percent(options.pids, options.seconds)
        for handle in browser.call("/window/handles", "GET"):
            browser.call("/window", handle=handle)
            if browser.evaluate("document.hidden || window.wasHidden"):
                raise SystemExit("a page was hidden, so it polled less than an open one")
    return [*first_view, without, with_pages]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--url", required=True)
    parser.add_argument("--pids", type=int, nargs="+", required=True)
    parser.add_argument("--tabs", nargs="+", default=TABS)
    for name in ("--pages", "--rounds", "--seconds"):
        parser.add_argument(name, type=int, required=True)
    options = parser.parse_args()
    rounds = [run_round(options) for _ in range(options.rounds)]
    ms, requests, size, without, with_pages = (median(column) for column in zip(*rounds, strict=True))
    print(f"first view, with an empty cache: {ms:.0f} ms, {size / 1000:.0f} KB in {requests:.0f} requests")
    print(f"all servers: {without:.2f} % of a core without a page, {with_pages:.2f} % with {options.pages}")
    print(f"the pages cost {with_pages - without:.2f} % of a core")


if __name__ == "__main__":
    main()
