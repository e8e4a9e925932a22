"""Two further mounts for job_client.py.  No fault pauses or kills them, because such a mount can stop no job."""
import contextlib
import os
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from cluster import Mount, Process, check, equal
from job_overlaps import LOCKS, SUFFIX
from jobs import public_copy

if TYPE_CHECKING:
    from rig import Rig

FIRST_UID = 28000


class JobHosts:
    def __init__(self, rig: "Rig", hosts: tuple[str, ...], log_directory: str) -> None:
        self.mounts: list[Mount] = []
        self.clients: list[Process] = []
        self.pool = ThreadPoolExecutor(len(LOCKS))
        self.commands: list[Future[None]] = []
        program, ttl_ms = public_copy(rig.t, rig.t.program("holdfast"), "holdfast-jobs"), rig.options.session_ttl
        for number, host in enumerate(hosts):
            name, place = f"jobs-{host}", rig.host[f"mount-{host}"]
            tls = rig.c.tls(f"mount/{name}")
            options = f"ttl={ttl_ms}ms,session_ttl={ttl_ms}ms,timeout=3s," + (f"tls={tls}" if tls else f"host={name}")
            mount = Mount(rig.c, name, list(rig.c.nodes.values()), options, place)
            for lock in LOCKS.values():
                os.makedirs(directory := os.path.dirname(mount.path(lock)), exist_ok=True)
                os.chmod(directory, 0o777)
            log = Path(log_directory, name + SUFFIX)
            log.touch()
            argv = [Path(__file__).with_name("job_client.py"), program, mount.dir, FIRST_UID + number, ttl_ms,
                    rig.options.seed, log]
            self.mounts.append(mount)
            self.clients.append(Process(rig.t, name, list(map(str, argv)), place=place))

    def in_background(self, command: Callable[[str], None], lock: str) -> None:
        self.commands.append(self.pool.submit(command, lock))

    def tend(self) -> None:
        """Start each mount again that has exited, after an unmount or because it found no quorum at its start."""
        for client in self.clients:
            check(client.alive(), f"{client.name} holds no lock, but has exited: {client.last_text()[-500:]}")
        for mount in self.mounts:
            if not mount.process.alive():
                status = mount.process.popen.returncode
                check(status in (0, 1, 32), f"{mount.name} exited with {status}: {mount.process.last_text()[-500:]}")
                mount.process.expected = True
                mount.spawn()

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Finish the operator's commands, and start no further job."""
        while self.commands:
            self.commands.pop().result()
        for client in self.clients:
            client.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for client in self.clients:
                client.signal(signal.SIGCONT)

    def stop(self) -> None:
        self.pool.shutdown(cancel_futures=True)
        for command in self.commands:
            if not command.cancelled():
                command.result()
        self.tend()
        for client in self.clients:
            client.signal(15)
        for client in self.clients:
            equal(client.wait(60), 0, f"the exit status of {client.name}")
        for mount in self.mounts:
            mount.process.end()
