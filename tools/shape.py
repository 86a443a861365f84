#!/usr/bin/env python3
"""Measures the shape of a checkout: its crates, its largest files and functions, and circles of imports.

The product is src/ and the Rust programs in tools/, without `#[cfg(test)]` items. Lines include comments and
blank lines. Sources are read as text, so a method call on a type that a file never names is not an import.

--put needs valgrind and an unoptimised build of bench/node.rs with line tables, made in that checkout:

    CARGO_PROFILE_DEV_DEBUG=line-tables-only cargo build --bench node
    tools/shape.py --put target/debug/build/gtstore/HASH/out/node-HASH

That bench runs a client, a coordinator and two replicas, and all four are counted. It has no sockets and no disk,
so src/net, src/server and the log writer are not. Nor are `#[inline(always)]` functions, which leave no calls.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter, namedtuple
from pathlib import Path

Function = namedtuple("Function", "lines path line name")

COMMENT_OR_LITERAL = re.compile(r"""//[^\n]*|/\*.*?\*/|\bb?r(#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'""", re.S)
USE = re.compile(r"\b(pub(?:\([^)]*\))? )?use ([^;]+);")
PUTS = 2000
ROOTS = ("src/lib.rs", "src/*/lib.rs", "src/*/*/lib.rs", "src/bin/*.rs", "tools/*/lib.rs", "tools/*/main.rs", "tools/*/*/main.rs")


def item_end(code, start):
    """Returns the offset just past the item at `start`: its `;` or its closing brace."""
    depth = 0
    for mark in re.compile(r"[][(){};]").finditer(code, start):
        depth += (mark[0] in "([{") - (mark[0] in ")]}")
        if depth < 0:
            return mark.start()
        if depth == 0 and mark[0] in ";}":
            return mark.end()
    return len(code)


def use_paths(tree):
    """Yields (name, path) for each leaf of a `use` tree such as `a::{self, b as c}`."""
    prefixes, path, alias = [[]], [], None
    for token in re.findall(r"as \w+|\w+|[{},*]", tree + ","):
        if token == "{":
            prefixes.append(prefixes[-1] + path)
            path = []
        elif token in ",}":
            if path:
                whole = prefixes[-1] + [part for part in path if part != "self"]
                yield alias or whole[-1], whole
            path, alias = [], None
            if token == "}":
                prefixes.pop()
        elif token.startswith("as "):
            alias = token[3:]
        else:
            path.append(token)


class Module:
    """One source file, with comments, literals and tests blanked out. Line numbers are preserved."""

    def __init__(self, path, crates, ancestors=()):
        """`crates` maps the name of each library to its root module, once all are read."""
        self.path, self.crates, self.ancestors = path, crates, ancestors
        self.root = ancestors[0] if ancestors else self
        code = COMMENT_OR_LITERAL.sub(lambda found: "\n" * found[0].count("\n"), path.read_text(encoding="utf-8"))
        self.lines = code.count("\n")
        while test := re.search(r"#\[cfg\((all\()?test\b", code):
            end = item_end(code, test.start())
            newlines = code.count("\n", test.start(), end)
            code = code[: test.start()] + "\n" * newlines + code[end:]
            self.lines -= newlines + 1
        self.code = code
        self.uses = dict(leaf for _, tree in USE.findall(code) for leaf in use_paths(tree))
        self.children = {}
        folder = path.with_suffix("") if ancestors and path.name != "mod.rs" else path.parent
        for name in re.findall(r"\bmod (\w+);", code):
            for child in filter(Path.exists, [folder / f"{name}.rs", folder / name / "mod.rs"]):
                self.children[name] = Module(child, crates, (*ancestors, self))

    def with_descendants(self):
        return [self] + [module for child in self.children.values() for module in child.with_descendants()]

    def functions(self):
        for found in re.finditer(r"\bfn (\w+)", self.code):
            text = self.code[found.start() : item_end(self.code, found.start())]
            if text.endswith("}"):
                yield Function(text.count("\n") + 1, self.path, self.code.count("\n", 0, found.start()) + 1, found[1])

    def resolve(self, path):
        """Returns the module that defines `path`, following re-exports. Foreign crates resolve to their importer."""
        if not path:
            return self
        first, *rest = path
        if first in ("crate", "super"):
            return (self.ancestors or [self])[0 if first == "crate" else -1].resolve(rest)
        if first in self.children:
            return self.children[first].resolve(rest)
        if first in self.crates:
            return self.crates[first].resolve(rest)
        if first in self.uses and self.uses[first][0] != first:
            return self.resolve(self.uses[first] + rest)
        return self

    def imports(self):
        """Maps each module that this one uses to the names used. A mere re-export is not a use."""
        body = USE.sub("", self.code)
        words = set(re.findall(r"\w+", body))
        paths = [path.split("::") for path in re.findall(r"\b[a-z_]\w*(?:::\w+)+", body)]
        for public, tree in USE.findall(self.code):
            paths += [path for name, path in use_paths(tree) if not public or name in words]
        names = {}
        for path in paths:
            names.setdefault(self.resolve(path), set()).add(path[-1])
        names.pop(self, None)
        return names


def components(graph):
    """Returns the strongly connected components of more than one module."""
    reach = {}
    for start in graph:
        reach[start], frontier = set(), {start}
        while frontier := {target for module in frontier for target in graph[module]} - reach[start]:
            reach[start] |= frontier
    return {frozenset(other for other in reach[one] if one in reach[other]) for one in graph if one in reach[one]}


def print_circles(modules, imports):
    """Lists the circles among sibling modules. Each counts as one with its descendants, which may use it in turn."""
    circles = []
    for parent in modules:
        top = {module: child for child in parent.children.values() for module in child.with_descendants()}
        ties = [(a, b) for a in top for b in imports[a] if b in top and top[a] != top[b]]
        graph = {child: {top[b] for a, b in ties if top[a] == child} for child in parent.children.values()}
        for circle in components(graph):
            inside = [(a, b) for a, b in ties if top[a] in circle and top[b] in circle]
            circles.append((sorted((a.path, b.path, sorted(imports[a][b])) for a, b in inside), len(circle)))
    print(f"\ncircles of imports: {len(circles)}, of {sum(size for _, size in circles)} modules")
    for ties, size in sorted(circles):
        print(f"  {size} modules")
        for source, target, names in ties:
            print(f"    {source} -> {target}: {', '.join(names)}")


def print_sizes(modules, functions, imports):
    print(f"product: {sum(module.lines for module in modules)} lines, {len(modules)} files, {len(functions)} functions")
    lines, used = Counter(), {}
    for module in modules:
        folder = module.root.path.parent
        lines[folder] += module.lines
        others = {other.root.path.parent for other in imports[module]} - {folder}
        used.setdefault(folder, Counter()).update(other.name for other in others)
    print("\ncrates, and how many of their files use which other")
    for folder, count in lines.most_common():
        others = ", ".join(f"{name} {files}" for name, files in used[folder].most_common())
        print(f"{count:7}  {folder!s:18} {others}".rstrip())
    print("\nlargest files")
    for module in sorted(modules, key=lambda module: -module.lines)[:5]:
        print(f"{module.lines:7}  {module.path}")
    print("\nlargest functions")
    for function in sorted(functions, reverse=True)[:5]:
        print(f"{function.lines:7}  {function.path}:{function.line} {function.name}")


def count_calls(bench, puts):
    """Runs the bench under callgrind. Returns the calls by (file, line) of the callee, without closures."""
    calls = Counter()
    with tempfile.NamedTemporaryFile("r") as profile:
        callgrind = ["valgrind", "-q", "--tool=callgrind", "--compress-strings=no", "--compress-pos=no"]
        arguments = ["--keys", "1000", "--only", "put", "--ops", str(puts)]
        run([*callgrind, f"--callgrind-out-file={profile.name}", bench, *arguments])
        caller_file = callee_file = callee = ""
        for line in profile:
            key, _, value = line.rstrip().partition("=")
            if key in ("fl", "fi", "fe"):
                caller_file = value
            elif key in ("cfi", "cfl"):
                callee_file = value
            elif key == "cfn":
                callee = value
            elif key == "calls":
                count, first_line = map(int, value.split())
                if not re.search(r"\}('\d+)?$", callee):
                    calls[Path(os.path.relpath(callee_file or caller_file)), first_line] += count
                callee_file = ""
    return calls


def print_put(bench, functions):
    # The difference between two runs leaves out startup and the first write of each key.
    calls = count_calls(bench, 2 * PUTS) - count_calls(bench, PUTS)
    files = {}
    for function in functions:
        # A function without a prologue is entered at its first statement, not at its signature.
        count = sum(calls[function.path, function.line + offset] for offset in range(function.lines))
        if function.lines > 3 and count >= PUTS:
            files.setdefault(function.path, []).append(function.name)
    if not files:
        sys.exit(f"no calls into this checkout: was {bench} built here, with line tables?")
    print(f"\na PUT crosses {sum(map(len, files.values()))} functions of over 3 lines in {len(files)} files")
    for path, names in sorted(files.items()):
        print(f"{len(names):7}  {path}: {', '.join(names)}")


def print_times():
    print()
    with tempfile.TemporaryDirectory() as target:
        for step, flags in [("build from nothing", ["--no-run"]), ("run", [])]:
            start = time.monotonic()
            run(["cargo", "test", "--locked", "--target-dir", target, *flags])
            print(f"cargo test, {step}: {time.monotonic() - start:.0f} s", flush=True)


def run(command):
    try:
        subprocess.run(command, stdout=sys.stderr, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout", nargs="?", type=Path, default=Path(__file__).parents[1], help="default: this one")
    parser.add_argument("--put", metavar="BENCH_BINARY", type=os.path.abspath, help="list what runs for every PUT")
    parser.add_argument("--time", action="store_true", help="time `cargo test` in an empty target directory")
    args = parser.parse_args()
    if not (args.checkout / "src/lib.rs").exists():
        parser.error(f"{args.checkout} is not a checkout: it has no src/lib.rs")
    os.chdir(args.checkout)
    crates = {}
    roots = [Module(path, crates) for path in sorted(path for pattern in ROOTS for path in Path().glob(pattern))]
    crates.update({f"gtstore_{root.path.parent.name}": root for root in roots if root.path.name == "lib.rs"})
    modules = [module for root in roots for module in root.with_descendants()]
    functions = [function for module in modules for function in module.functions()]
    imports = {module: module.imports() for module in modules}
    print_sizes(modules, functions, imports)
    print_circles(modules, imports)
    if args.put:
        print_put(args.put, functions)
    if args.time:
        print_times()


if __name__ == "__main__":
    main()
