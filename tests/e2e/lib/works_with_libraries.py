"""The locking libraries of docs/guides/existing-programs.md, and a program for each."""
from works_with import Program

REFUSED = 75
SYMFONY = """<?php
require '/usr/share/php/Symfony/Component/Lock/autoload.php';
[, $dsn] = explode('=', 'LINE', 2);
$store = Symfony\\Component\\Lock\\Store\\StoreFactory::createStore($dsn);
$lock = (new Symfony\\Component\\Lock\\LockFactory($store))->createLock('report');
if (!$lock->acquire()) exit(75);
passthru('work');
$lock->release();
if (!$lock->acquire()) exit(1); // Once more: it was free.
"""
# createNewFile() first, as message brokers do it; the state in the file is read by the others.
JAVA = """
import java.io.*;
import java.nio.channels.*;

class Report {
    public static void main(String[] arguments) throws Exception {
        new File("/locks/report").createNewFile();
        FileLock lock = LINE;
        if (lock == null)
            System.exit(75);
        new ProcessBuilder("work").inheritIO().start().waitFor();
        lock.release();
    }
}
"""
PYTHON = """
import subprocess, sys
import MODULE

try:
    with LINE:
        subprocess.run(["work"])
except REFUSED:
    sys.exit(75)
"""
ZC = """
import subprocess, sys
import zc.lockfile

try:
    lock = LINE
except zc.lockfile.LockError:
    sys.exit(75)
subprocess.run(["work"])
lock.close()
"""
PERL = """
use Fcntl qw(LOCK_EX LOCK_NB);
use File::NFSLock;
my $lock = LINE or exit 75;
system 'work';
$lock->unlock or die;
"""
NODE = """
const { spawn } = require('child_process')
const lockfile = require('MODULE')
const callback = (e, release) => {
  if (e) process.exit(e.code === 'REFUSED' ? 75 : 1)
  spawn('work').on('exit', () => RELEASE) // proper-lockfile refreshes its lock from the event loop.
}
"""


def python(name, module, refused, **more):
    return Program(name, "python3 report.py", refused=REFUSED,
                   files={"/root/report.py": PYTHON.replace("MODULE", module).replace("REFUSED", refused)}, **more)


def node(name, refused, call, release):
    module = name.removeprefix("npm ")
    text = NODE.replace("MODULE", module).replace("REFUSED", refused).replace("RELEASE", release) + call
    return Program(name, "NODE_PATH=/root/node_modules node report.js", refused=REFUSED,
                   files={"/root/report.js": text}, has_lock_file=True)


PROGRAMS = [
    Program("Symfony Lock", "php lock.php", refused=REFUSED, files={"/root/lock.php": SYMFONY},
            before="mkdir -p /locks/app"),
    Program("Java FileLock", "java -XX:TieredStopAtLevel=1 Report", refused=REFUSED,
            files={"/root/Report.java": JAVA}, before="javac Report.java"),
    python("filelock", "filelock", "filelock.Timeout"),
    python("filelock's SoftFileLock", "filelock", "filelock.Timeout", has_lock_file=True),
    python("fasteners", "fasteners", "()", waits=True),
    python("portalocker", "portalocker", "portalocker.AlreadyLocked"),
    Program("zc.lockfile", "python3 report.py", refused=REFUSED, files={"/root/report.py": ZC}),
    Program("File::NFSLock", "perl report.pl", refused=REFUSED, files={"/root/report.pl": PERL}, has_lock_file=True,
            after_kill="perl -MFile::NFSLock -e 'File::NFSLock->new(\"/locks/report\", \"EX\")->unlock'"),
    node("proper-lockfile", "ELOCKED", "LINE.then(release => callback(null, release), callback)\n", "release()"),
    node("npm lockfile", "EEXIST", "LINE\n", "lockfile.unlockSync('/locks/report.lock')"),
]
