"""Leave a mount without a daemon that can start."""
import os


def break_mount(c, m):
    """Kill the daemon.  Without the mount's certificate, no other daemon can start."""
    os.unlink(os.path.join(c.tls("mount/host-" + m.name), "tls.crt"))
    m.process.expected = True
    m.kill_daemon()
