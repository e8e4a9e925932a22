"""Helpers for the scenarios that run scheduled jobs through the client drivers."""
import time
from datetime import datetime

from client_scenarios import Trial
from cluster import check, equal

HOUR = 3600


def check_hour_left(t: Trial, name: str, hours: float = 1) -> None:
    response = t.gateway.get(f"/locks/{name}")
    equal(response.status, 200, f"status of {name}")
    left = datetime.fromisoformat(response.json["expires_at"]).timestamp() - time.time()
    check(0.5 < left / HOUR / hours < 1.1, f"the lease of {name} has {left} s left, expected about {hours} h")


def pool(t: Trial) -> list[str]:
    """The names are not sorted, so that a client cannot match tokens to names by chance."""
    return [f"{t.name}/{member}" for member in "cab"]


def results(t: Trial) -> list[tuple[bool, bool, bool]]:
    return [(r["job"], r["failed"], "run_ms" in r) for r in t.gateway.get(f"/history?path={t.name}").json["records"]]
