#!/usr/bin/python3
"""Measure lock cycles through wait directories from Python, Node.js and Java.

    tools/bench/wait_loops.py BUILDDIR

Sixteen tasks of one process each open and close their own lock, on one mount of a three-node cluster.  The first row
is the baseline, with open, flock and close.  Needs root.  Languages that are not installed are omitted.
"""
import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

import harness

# Each program takes a path prefix and a number of names per task, and prints its cycles in two seconds.
PYTHON = """
import fcntl, os, sys, time
from concurrent.futures import ThreadPoolExecutor
def cycles(task, n=0, end=time.monotonic() + 2):
    while time.monotonic() < end:
        fd = os.open(f"{sys.argv[1]}{task}-{n % int(sys.argv[2])}", os.O_RDWR | os.O_CREAT)
        if ".wait=" not in sys.argv[1]:
            fcntl.flock(fd, fcntl.LOCK_EX)
        os.close(fd)
        n += 1
    return n
print(sum(ThreadPoolExecutor(16).map(cycles, range(16))))
"""
NODE = """
const { open } = require('fs/promises'), [, , prefix, names] = process.argv, end = Date.now() + 2000
let n = 0
Promise.all(Array.from({ length: 16 }, async (_, task) => {
  for (; Date.now() < end; n++) await (await open(`${prefix}${task}-${n % names}`, 'r+')).close()
})).then(() => console.log(n))
"""
JAVA = """
class Loop {
    public static void main(String[] args) throws Exception {
        var pool = java.util.concurrent.Executors.newFixedThreadPool(16);
        var tasks = new java.util.ArrayList<java.util.concurrent.Future<Integer>>();
        long end = System.currentTimeMillis() + 2000, total = 0;
        for (int task = 0; task < 16; task++) {
            String prefix = args[0] + task + "-";
            tasks.add(pool.submit(() -> {
                int n = 0;
                for (; System.currentTimeMillis() < end; n++)
                    new java.io.RandomAccessFile(prefix + n % Integer.parseInt(args[1]), "rw").close();
                return n;
            }));
        }
        pool.shutdown();
        for (var task : tasks) total += task.get();
        System.out.println(total);
    }
}
"""
PROGRAMS = {"python3": ("loop.py", PYTHON), "node": ("loop.js", NODE), "java": ("Loop.java", JAVA)}
ROWS = [
    ("Python, open, `flock`, close", "python3", "f", 1),
    ("Python", "python3", ".wait=30s/p", 1),
    ("Python, a new name in each cycle", "python3", ".wait=30s/n", 10**9),
    ("Python, two directories deep", "python3", "a/b/.wait=30s/p", 1),
    ("Node.js, with its pool of four threads", "node", ".wait=30s/s", 1),
    ("Java", "java", ".wait=30s/j", 1),
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILDDIR")
    problems: list[str] = []
    with harness.workspace(os.path.abspath(parser.parse_args().build), os.getcwd(), problems) as t:
        mount = t.cluster(3).start().mount("a", options="")
        os.makedirs(mount.path("a/b"))
        print("| 16 tasks in one process | cycles/s |\n|---|--:|")
        for title, runtime, prefix, names in ROWS:
            if not shutil.which(runtime):
                continue
            name, text = PROGRAMS[runtime]
            Path(t.directory, name).write_text(text, encoding="ascii")
            cycles = subprocess.check_output([runtime, name, mount.path(prefix), str(names)], cwd=t.directory,
                                             timeout=120)
            print(f"| {title} | {int(cycles) // 2} |", flush=True)
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
