#!/usr/bin/python3
"""Hold many locks with the Python client, and count the lost ones.

    PYTHONPATH=tools/clients/python holdfast dev -- tools/bench/python_client.py [--locks N] [--ttl S] [--seconds S]

PYTHONPATH selects the version of the client.  --busy sets the number of competing processes (default: one per core).
Prints a Markdown row: locks lost, threads, CPU use while holding, and peak memory.
"""
import argparse
import os
import resource
import subprocess
import sys
import threading
import time

import holdfast


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in {"locks": 1000, "ttl": 10, "seconds": 20, "busy": os.cpu_count()}.items():
        parser.add_argument("--" + name, type=int, default=default)
    options = parser.parse_args()
    client = holdfast.Client()
    locks = [client.lock(f"bench/{os.getpid()}/{i}", ttl=options.ttl) for i in range(options.locks)]
    spin = f"import time\nend = time.monotonic() + {options.seconds}\nwhile time.monotonic() < end: pass"
    competitors = [subprocess.Popen([sys.executable, "-c", spin]) for _ in range(options.busy)]
    threads, began, cpu = threading.active_count(), time.monotonic(), time.process_time()
    time.sleep(options.seconds)
    load = (time.process_time() - cpu) / (time.monotonic() - began)
    lost = sum(lock.lost.is_set() for lock in locks)
    memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
    print(f"| {lost} | {threads} | {100 * load:.0f} % | {memory} MiB |", flush=True)
    for process in competitors:
        process.wait()


if __name__ == "__main__":
    main()
