"""Run one set of scenarios against the drivers of all clients.

A scenario is a function of a Trial.  A service is an object with the `cluster` and `gateway` that scenarios share."""
import threading
from concurrent.futures import ThreadPoolExecutor

from client_drivers import LIMIT_S, Driver
from cluster import Failed, equal, wait_for
from gateway import PATIENT, Gateway

CONCURRENT_MAX = 16  # More scenarios at once starve each other on a small machine.
SHORT_WAIT_S = 8  # The limit of a wait includes the first connection, which takes a new JVM seconds on a busy host.
START = threading.Lock()  # Choosing a free port is not thread-safe.


def url_of(*gateways):
    return ",".join(f"http://127.0.0.1:{gateway.port}" for gateway in gateways)


def start_gateway(cluster, name, options=PATIENT):
    with START:
        gateway = Gateway(cluster, name, options)
    return gateway.wait_ready()


class Trial:
    """One scenario in one language, with a lock name of its own."""

    def __init__(self, service, argv, name):
        self.service, self.argv, self.name = service, argv, name
        self.gateway = service.gateway
        self.drivers = []

    def start(self, url=None, name=None, **job):
        url = url_of(self.gateway) if url is None else url
        self.drivers.append(Driver(self.argv, url, name or self.name, **job))
        return self.drivers[-1]

    def expire_wait(self, **job) -> tuple[Driver, str]:
        """Return a driver whose wait has ended with a busy lock, and its error.

        The caller needs a margin of real time: a client reports an outage if its last request takes over a second."""
        driver = self.start(**job)
        return driver, driver.expect("error busy")

    def own_gateway(self, *options):
        return start_gateway(self.service.cluster, self.name, (*PATIENT, *options))

    def show(self):
        return self.gateway.get(f"/locks/{self.name}?details=true")

    def check_free(self):
        equal(self.show().status, 404, "status of the released lock")

    def break_lock(self, **fields):
        equal(self.gateway.post("break", {"lock_id": self.name, **fields}).status, 200, "status of the break")


def wait_waiters(gateway, name, n):
    wait_for(f"{n} waiters", LIMIT_S, lambda: gateway.get(f"/locks/{name}").json.get("waiters") == n)


def wait_renewal(proxy):
    """Wait for a renewal that succeeds after this call."""
    seen = len(proxy.statuses)
    wait_for("a renewal", LIMIT_S, lambda: ("renew", 200) in proxy.statuses[seen:])


def run_scenario(service, argv, language, scenario):
    """Return a description of the failure, or None."""
    trial = Trial(service, argv, f"{language}-{scenario.__name__}")
    try:
        scenario(trial)
    except Failed as error:
        return f"{trial.name}: {error}"
    finally:
        for driver in trial.drivers:
            driver.process.kill()
            driver.process.wait()
    return None


def run_concurrently(service, commands, scenarios):
    """Run each scenario with each driver in `commands`.  Return the descriptions of the failures."""
    with ThreadPoolExecutor(CONCURRENT_MAX) as pool:
        results = [pool.submit(run_scenario, service, argv, language, scenario)
                   for scenario in scenarios for language, argv in commands.items()]
    return [result.result() for result in results if result.result()]
