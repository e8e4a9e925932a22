"""Run one sequence on the mounts and on the reference, and compare them after every step."""
import errno
import fcntl
import os
import shutil
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

import leases
from call import AT_REMOVEDIR, CHMOD, CHOWN, LOCKING, Call, NotApplicable
from differences import Difference
from failure import Mismatch, eventually, outcome
from observer import Observer
from refusals import is_short_write, refusals
from state import MOUNT, REFERENCE, Attributes, Description, Descriptor, File, Process, State
from steps import INITIAL_PROCESSES, Sequence, Step, User
from waiters import Waiters, can_wait, is_blocked
from workers import Pool, Response, request

NAMING = ("rename", "link", "symlink", "unlink", "mkdir", "rmdir")


@dataclass
class Setup:
    pool: Pool
    mounts: tuple[str, ...]  # Two default mounts are followed by the mount that observes them.
    reference: str
    leases: bool  # The mounts lack the option `persist`.
    local: bool  # The "mounts" are a second local directory, which checks the test itself.
    timeout_s: float
    break_lock: Callable[[str, str], object]  # Takes a path and a fencing token.
    is_default: bool = False  # The mounts lack the option `files`.
    restart_daemons: Callable[[], None] = lambda: None  # A local directory has no daemon.
    n_trials: int = 0
    is_ordinary: bool = False  # Default mounts are compared with a disk, and not with the model.


@dataclass
class Statistics:
    differences: Counter[Difference] = field(default_factory=Counter)
    steps: Counter[str] = field(default_factory=Counter)
    succeeded: Counter[str] = field(default_factory=Counter)
    ctimes: Counter[bool] = field(default_factory=Counter)  # Comparisons, by whether the ctime had changed.
    waits: int = 0
    denied: int = 0
    skipped: int = 0  # System calls on default mounts that have no single correct result.
    unpredicted: int = 0  # Such calls that were made nevertheless, at the end of a sequence.
    reports: int = 0  # Reads of an ordinary program that returned a lock's report.
    vanished: int = 0  # Names that such a program has locked without leaving a file.
    refused: int = 0  # Its calls that only the mount has refused.


class Trial:
    """A context manager.  Each trial has new directories, so a failure cannot affect the next trial."""

    def __init__(self, setup: Setup, sequence: Sequence, statistics: Statistics) -> None:
        self.setup = setup
        self.statistics = statistics
        self.observer_offset = int(sequence.observer == "other")
        self.users = sequence.users
        setup.n_trials += 1
        *self.directories, self.reference = (f"{top}/{setup.n_trials}" for top in (*setup.mounts, setup.reference))
        for directory in (self.reference, self.directories[0]):
            os.mkdir(directory)
            os.chown(directory, *sequence.top[1:])  # This turns a lease into an ordinary directory.
            os.chmod(directory, sequence.top[0])
        self.roots = [os.open(directory, os.O_PATH) for directory in self.directories]
        self.state = State(self.reference)
        self.observer = Observer(self.state, self.directories, self.roots, statistics.differences, statistics.ctimes)
        self.observer.compare_path(0, "", contents=False)
        self.waiters = Waiters(self.state, setup.timeout_s)
        self.closed_a_lock = False
        self.finished = False

    def __enter__(self) -> "Trial":
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.state.processes.values():
            for worker in process.workers:
                worker.stop(kill=True)
        for root in self.roots:
            os.close(root)
        self.state.close()
        shutil.rmtree(self.reference)
        if not self.finished:
            shutil.rmtree(self.directories[0], ignore_errors=True)

    def run(self, step: Step) -> bool:
        """Return False if the step is not applicable.  Raise Mismatch if the two sides differ."""
        try:
            process = self.process(step.process)
            call = Call(self.state, process, step)
            self.check_applicable(call)
        except NotApplicable:
            return False
        self.statistics.steps[step.op] += 1
        try:
            self.statistics.succeeded[step.op] += self.perform(call)
            self.waiters.update()
        except OSError as e:
            raise Mismatch(f"{call.describe()}: {outcome(-e.errno)} while comparing", str(e)) from None
        return True

    def process(self, name: str) -> Process:
        if name in INITIAL_PROCESSES and name not in self.state.processes and name not in self.state.exited:
            mount, pool, user = INITIAL_PROCESSES[name], self.setup.pool, self.users.get(name, User())
            process = Process(name, mount, (pool.take(), pool.take()), self.state.root, user.uid)
            self.state.processes[name] = process
            for worker, root in zip(process.workers, (self.roots[mount], self.state.root.pin)):
                worker.send(request("start", *user, first=f"/proc/{os.getpid()}/fd/{root}"))  # No lookup on the mount.
            for worker in process.workers:
                if (result := worker.receive().result) < 0:
                    raise Mismatch(f"start: {outcome(result)}", name)
        if name not in self.state.processes or self.state.processes[name].waiting:
            raise NotApplicable
        return self.state.processes[name]

    def check_applicable(self, call: Call) -> None:
        if call.op == "fork" and call.args[0] in (*INITIAL_PROCESSES, *self.state.processes, *self.state.exited):
            raise NotApplicable
        if call.op in (*LOCKING, "getlk"):
            # Another process can lock through the description of a waiter, which races with the waiter's grant.
            shared_with_waiter = any(waiter.description is call.descriptor.description for waiter in call.file.waiters)
            if not call.file.is_regular or shared_with_waiter:
                raise NotApplicable
        if call.op == "lseek" and call.file.is_directory:  # Each file system has its own directory offsets.
            raise NotApplicable
        if call.op in CHMOD and call.mode > 0o777 and call.file and not call.file.is_directory:
            self.statistics.differences[Difference.ATTRIBUTES] += 1
            raise NotApplicable
        if call.blocking and (self.setup.local or not can_wait(self.state, call)):
            raise NotApplicable
        if not leases.is_specified(call):
            raise NotApplicable

    def perform(self, call: Call) -> bool:
        """Return whether the call has succeeded."""
        process = call.process
        if call.op == "fork":
            self.fork(process, call.args[0])
        elif call.op in ("exit", "kill"):
            self.exit(process, kill=call.op == "kill")
        elif call.blocking and (call.file.waiters or is_blocked(call.file, call.lock)):
            self.statistics.waits += 1
            self.waiters.add(call, self.directories[process.mount])
        else:
            worker = process.workers[MOUNT]
            if self.setup.local:
                self.advance_reference_clock()
            worker.send(call.request(MOUNT))
            if call.blocking and not worker.has_response(self.setup.timeout_s):
                raise Mismatch(f"{call.describe()}: the call waits for a free lock")
            got = worker.receive()
            if not self.setup.local and is_short_write(call, got.result):
                self.statistics.differences[Difference.LIMITS] += 1
                call.args = (call.args[0], call.args[1][:got.result], *call.args[2:])
            if self.is_allowed_refusal(call, got.result):
                return False
            if got.result >= 0 and (call.paths or call.modifies_contents or call.op in (*CHMOD, *CHOWN)):
                self.advance_reference_clock()
            wanted = process.workers[REFERENCE].call(call.request(REFERENCE))
            self.compare_responses(call, got, wanted)
            self.record(call, got.result, wanted.result)
            self.statistics.denied += -wanted.result in (errno.EACCES, errno.EPERM)
            return wanted.result >= 0
        return True

    def advance_reference_clock(self) -> None:
        """The kernel's clock for file times is coarse, so two successive changes could get the same ctime."""
        def now() -> int:
            os.utime(self.setup.reference)
            return os.stat(self.setup.reference).st_ctime_ns

        before = now()
        eventually(lambda: now() != before, self.setup.timeout_s)

    def is_allowed_refusal(self, call: Call, result: int) -> bool:
        possible = [] if self.setup.local else list(refusals(self.state, call))
        for refusal in possible:
            if -result in refusal.errnos:
                self.statistics.differences[refusal.difference] += 1
                if call.op == "flock" and result == -errno.EAGAIN:
                    self.mirror_failed_conversion(call)
                return True
        for refusal in possible:
            if refusal.required and result >= 0:
                raise Mismatch(f"{call.describe()}: success instead of {outcome(-refusal.errnos[0])}",
                               f'result {result}; see "{refusal.difference.title}" in holdfast-files(7)')
        return False

    def mirror_failed_conversion(self, call: Call) -> None:
        """A flock call that fails to convert a lock has released the old one, on a disk as on a mount."""
        if any(lock.op == "flock" and lock.description is call.lock.description
               and lock.exclusive != call.lock.exclusive for lock in call.file.locks):
            call.process.workers[REFERENCE].call(request("flock", call.descriptor.numbers[REFERENCE], fcntl.LOCK_UN))
            self.state.refresh_locks(call.file)

    def compare_responses(self, call: Call, got: Response, wanted: Response) -> None:
        def agree() -> bool:
            if min(got.result, wanted.result) < 0:
                return got.result == wanted.result
            if call.op == "getlk":
                return self.observer.accepts_getlk(call, got)
            return call.op in ("open", "dup") or (got.result, got.data) == (wanted.result, wanted.data)

        def may_see_closed_lock() -> bool:
            """close releases a lock asynchronously for these calls.  They have had no effect and can be repeated."""
            refused = call.op in ("rename", "rmdir") and -got.result in (errno.EBUSY, errno.ENOTEMPTY)
            reported = call.op == "getlk" and got.result == 0 and got.values[0] != fcntl.F_UNLCK
            return self.closed_a_lock and (refused or reported)

        def repeat() -> bool:
            nonlocal got, agreed
            got = call.process.workers[MOUNT].call(call.request(MOUNT))
            agreed = agree()
            return agreed or not may_see_closed_lock()

        agreed = agree()
        if not agreed and may_see_closed_lock():
            eventually(repeat, self.setup.timeout_s)
        if not agreed:
            if outcome(got.result) != outcome(wanted.result):
                raise Mismatch(f"{call.describe()}: {outcome(got.result)} instead of {outcome(wanted.result)}")
            raise Mismatch(f"{call.describe()}: wrong result", f"{got}, reference {wanted}")
        if call.op in ("stat", "lstat", "fstat") and got.result == 0:
            self.observer.compare_attributes(call.process.mount, call.file, Attributes(*got.values), call.op)

    def record(self, call: Call, got: int, wanted: int) -> None:
        """Update the state after a call that both sides have made, and compare what the call can have changed."""
        state, process, file = self.state, call.process, call.file
        if call.op == "close":
            del process.descriptors[call.args[0]]
            self.after_close(file)
        elif call.op in LOCKING and call.lock and wanted == 0:
            state.record_grant(file, call.lock)
        elif call.op in LOCKING:
            state.refresh_locks(file)
        if wanted < 0:
            return
        paths, files = state.refresh_names() if call.op in NAMING or (call.op == "open" and not file) else ((), set())
        if call.op == "open":
            opened = file or call.resolve(state, 0)
            process.descriptors[call.args[0]] = Descriptor(Description(opened, call.flags), (got, wanted))
        elif call.op == "dup":
            process.descriptors[call.args[1]] = Descriptor(call.descriptor.description, (got, wanted))
        elif call.op == "fchdir":
            process.cwd = file
        if call.op == "truncate" and file.attributes.size == int(call.args[1]) and not self.setup.local:
            os.utime(f"/proc/self/fd/{file.pin}")  # ext4 updates the times in this case, but tmpfs does not.
        if file and (call.modifies_contents or call.op in (*CHMOD, *CHOWN)):
            state.refresh_attributes(file)
            files.add(file)
        if call.changes_owner:
            file.has_new_owner = True
        if file and call.op == "rename":
            file.moved_by.add(process.mount)
        if self.setup.leases:
            leases.update(state, call)
        if file and leases.may_keep_ctime(call):
            self.observer.ctimes.pop(file, None)
        if call.op in (*CHMOD, *CHOWN) and file.is_directory:
            # The other mount may use the old mode for dircache=, or until it looks the directory up.
            self.statistics.differences[Difference.CACHED] += 1
            self.observer.compare_changes(1 - process.mount, (), files, contents=False)
        if files:
            self.observer.compare_changes(process.mount ^ self.observer_offset, paths, files,
                                          contents=file is not None and (call.modifies_contents or call.op in NAMING))

    def after_close(self, file: File) -> None:
        if file.locks:
            self.closed_a_lock = True
            self.state.refresh_locks(file)

    def fork(self, parent: Process, name: str) -> None:
        workers = (parent.workers[MOUNT].fork(), parent.workers[REFERENCE].fork())
        self.state.processes[name] = Process(name, parent.mount, workers, parent.cwd, parent.uid, parent,
                                             dict(parent.descriptors))
        for description, _ in parent.descriptors.values():
            description.inherited = True
            if description.file.locks:
                self.state.refresh_locks(description.file)

    def exit(self, process: Process, kill: bool) -> None:
        """End the process, wait until its leases have disappeared, and remove them from the reference."""
        state = self.state
        created = leases.created_by(state, process)
        for path, file in created.items():
            # A child that has the creating descriptor would inherit the lease, which the test does not model.
            inherited = file.lease.description and state.users(file.lease.description) - {process}
            if inherited or (file.lease.published and not kill):
                self.remove_lease(process, path, file)
        del state.processes[process.name]
        state.exited.add(process.name)
        for worker in process.workers:
            worker.stop(kill)
        for description, _ in process.descriptors.values():
            self.after_close(description.file)
        for path, file in created.items():
            if not eventually(lambda: not any(self.observer.exists(m, path) for m in (0, 1)), self.setup.timeout_s):
                raise Mismatch("a lease outlives its creator", path)
            self.advance_reference_clock()
            (os.rmdir if file.is_directory else os.unlink)(path, dir_fd=state.root.pin)
            self.statistics.differences[Difference.LEASES] += 1
        if created:
            self.observer.compare_changes(process.mount ^ self.observer_offset, *state.refresh_names(), contents=False)

    def remove_lease(self, creator: Process, path: str, file: File) -> None:
        message = request("force_unlink", AT_REMOVEDIR if file.is_directory else 0,
                          first=f"{self.directories[creator.mount]}/{path}")
        if (result := creator.workers[MOUNT].call(message).result) < 0:
            raise Mismatch(f"the creator cannot remove its lease: {outcome(result)}", path)

    def finish(self) -> None:
        """Compare the whole state, let all waiters through, and remove everything."""
        try:
            self.observer.compare_everything(self.observer_offset)
            self.observer.compare_descriptors(1 - self.observer_offset, self.state.files.values())
            self.observer.probe_locks(self.observer_offset)
            self.drain_waiters()
            self.release_processes()
            self.remove_tree()
            self.finished = True
        except OSError as e:
            raise Mismatch(f"{outcome(-e.errno)} at the end of the sequence", str(e)) from None

    def drain_waiters(self) -> None:
        while self.waiters.calls:
            closes = [Step(process.name, "close", (label,)) for process in self.state.processes.values()
                      if not process.waiting for label, (description, _) in process.descriptors.items()
                      if description.file.waiters]
            if not closes:
                return  # The waiters themselves have inherited the descriptors that hold the locks.
            self.run(closes[0])

    def release_processes(self) -> None:
        for process in list(self.state.processes.values()):
            if process.waiting:
                self.exit(process, kill=True)
        for process in self.state.processes.values():
            for path, file in leases.created_by(self.state, process).items():
                self.remove_lease(process, path, file)
        for process in [process for process in self.state.processes.values() if process.parent]:
            del self.state.processes[process.name]
            for worker in process.workers:
                worker.stop()
        self.setup.pool.give_back([worker for process in self.state.processes.values() for worker in process.workers])
        self.state.processes.clear()

    def remove_tree(self) -> None:
        def remove_directory(path: str) -> bool:
            try:
                os.rmdir(path or self.directories[0], dir_fd=self.roots[0])
            except OSError as e:
                if e.errno not in (errno.ENOTEMPTY, errno.EBUSY):
                    raise
                return False
            return True

        for path, file in (*reversed(self.state.names.items()), ("", self.state.root)):
            if file.lease:
                continue
            if not file.is_directory:
                os.unlink(path, dir_fd=self.roots[0])
            elif not eventually(lambda: remove_directory(path), self.setup.timeout_s):
                raise Mismatch("an empty directory cannot be removed", path or ".")
