"""Find free TCP ports for daemons.  Run as a program with an argument N, it prints N free loopback ports."""
import itertools
import os
import socket
import sys

COUNTER = itertools.count()


def free_port(host="127.0.0.1", taken=()):
    """A port that is free now, below the range that the kernel gives to outgoing connections:
    a daemon that is down must find its port free again."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    for _ in range(20000):
        # A process never gets a port twice, and each process of a test starts at a different one.
        port = 10000 + (os.getpid() * 997 + next(COUNTER)) % 20000
        with socket.socket(family, socket.SOCK_STREAM) as s:
            try:
                s.bind((host, port))
            except OSError:
                continue
        if port not in taken:
            return port
    raise OSError(f"{host} has no free port")


def free_ports(n):
    ports = set()
    while len(ports) < n:
        ports.add(free_port(taken=ports))
    return list(ports)


if __name__ == "__main__":
    print(*free_ports(int(sys.argv[1])))
