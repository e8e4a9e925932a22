"""Read the metrics that report lost locks."""
from pathlib import Path

import prometheus
import telemetry
from cluster import Mount

Losses = dict[tuple[str, str, str], float]


def _losses(families: dict[str, prometheus.Family], name: str) -> Losses:
    samples = families[name].samples if name in families else {}
    rows = [(dict(labels), value) for (_, labels), value in samples.items()]
    return {(labels["user"], labels["holder"], labels["reason"]): value for labels, value in rows}


def node_losses(port: int) -> Losses:
    """Return the time of each loss that a node reports, by user, holder and reason."""
    return _losses(telemetry.metrics(port), "holdfast_node_lock_loss_timestamp_seconds")


def mount_losses(mount: Mount) -> Losses:
    """Like node_losses(), for a mount."""
    text = Path(mount.path(".holdfast/metrics")).read_text(encoding="utf-8")
    return _losses(prometheus.parse(text), "holdfast_mount_lock_loss_timestamp_seconds")
