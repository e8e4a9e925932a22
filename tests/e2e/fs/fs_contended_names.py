"""Many processes create and remove names in one directory while the mount's daemon is killed."""
import os
import subprocess
import sys
import time

from daemon_crash import kill
from gate import gated
from seed import rng

# seconds: 5
OPTIONS = None

WORKER = """
import os, sys, time
root, mark, index = sys.argv[1:]
def cycle(make, remove, path):
    make(path)
    remove(path)
def take(path):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY))
own = f"{root}/own{index}"
for n in range(100000):
    cycle(take, os.unlink, own)
    cycle(os.mkdir, os.rmdir, own)
    cycle(lambda path: os.symlink("x", path), os.unlink, own + ".lock")
    cycle(take, lambda path: (cycle(lambda new: os.link(path, new), os.unlink, path + "-link"), os.unlink(path)), own)
    try:
        take(root + "/shared")
    except FileExistsError:
        pass
    else:
        cycle(os.mkdir, os.rmdir, mark)  # On a local disk: fails if there are two holders.
        os.unlink(root + "/shared")
    if n == 0:
        print(flush=True)
    if os.path.exists(mark + "-stop"):
        break
"""


def test_no_call_fails_and_a_lock_has_one_holder():
    with gated() as (m, other, _):
        mark = os.path.join(m.base, "inside")
        workers = [subprocess.Popen([sys.executable, "-c", WORKER, (m if i % 4 else other).dir, mark, str(i)],
                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) for i in range(12)]
        random = rng("contended names")
        try:
            for worker in workers:
                worker.stdout.readline()
            for _ in range(25):
                time.sleep(random.uniform(0.02, 0.15))
                kill(m)
                os.stat(m.path(".holdfast", "status"))
        finally:
            os.mkdir(mark + "-stop")
            errors = [worker.communicate(timeout=120)[1] for worker in workers]
        assert errors == [""] * len(workers), errors
        assert os.listdir(other.dir) == []
