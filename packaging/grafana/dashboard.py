#!/usr/bin/env python3
"""Print the Grafana dashboard as JSON.  The build installs the output as holdfast.json.

To add a panel, add it to SECTIONS.  Panels are numbered and placed in that order, from left to right.  Write queries
without the `cluster` label: in_cluster() adds it to every metric.
"""
import json
import re
import string
from dataclasses import dataclass
from typing import Any, Literal, Optional

Json = dict[str, Any]

GRID_WIDTH = 24
DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
SELECTOR = re.compile(r"\b((?:holdfast|process)_\w+)(?:\{([^}]*)\})?")
LOSSES = "holdfast_node_lock_loss_timestamp_seconds or holdfast_mount_lock_loss_timestamp_seconds"


@dataclass
class Panel:
    title: str
    queries: dict[str, str]  # PromQL expressions by legend.
    kind: Literal["timeseries", "stat", "table"] = "timeseries"
    unit: str = "short"
    width: int = 8  # Out of GRID_WIDTH.
    maximum: Optional[int] = None
    stepped: bool = False  # Draw a time series as filled steps.
    colors: Optional[dict[str, Optional[float]]] = None  # The lowest value of each color; None for the base color.
    description: str = ""


def rate(counter: str) -> str:
    return f"rate({counter}[$__rate_interval])"


def total_rate(counter: str, by: str = "") -> str:
    return f"sum by ({by}) ({rate(counter)})" if by else f"sum({rate(counter)})"


def quantile(fraction: float, histogram: str, by: str = "") -> str:
    buckets = total_rate(f"{histogram}_bucket", by=f"le, {by}" if by else "le")
    return f"histogram_quantile({fraction}, {buckets})"


SECTIONS = {
    "Cluster health": [
        Panel("Leaders", kind="stat", width=3, queries={
            "": 'sum(holdfast_node_state{state="leader"})',
        }, colors={"red": None, "green": 1, "orange": 2}, description=(
            "Number of nodes that report being the leader. It can briefly exceed 1 after an election, until "
            "Prometheus scrapes the former leader again."
        )),
        Panel("Nodes ready", kind="stat", width=3, queries={
            "": "sum(holdfast_node_ready)",
        }, colors={"red": None, "orange": 2, "green": 3}),
        Panel("Voters reachable from the leader", kind="stat", width=4, queries={
            "connected": "max(holdfast_node_voters_in_touch)",
            "all": "max(holdfast_node_voters)",
        }),
        Panel("Locks", kind="stat", width=3, queries={
            "": "max(holdfast_node_locks)",
        }),
        Panel("Waiters", kind="stat", width=3, queries={
            "": "max(holdfast_node_waiters)",
        }),
        Panel("Sessions", kind="stat", width=3, queries={
            "": "max(holdfast_node_sessions)",
        }),
        Panel("Users that lost a lock, last 24 hours", kind="stat", width=5, queries={
            "": f"count(count by (user) ({LOSSES})) or vector(0)",
        }, colors={"green": None, "red": 0.5}, description="Leases that expire as planned are not counted."),
        Panel("Leadership by node (1 = leader)", maximum=1, stepped=True, queries={
            "{{instance}}": 'holdfast_node_state{state="leader"}',
        }),
        Panel("Elections and leader changes per minute", queries={
            "started by {{instance}}": "60 * " + total_rate("holdfast_node_elections_started_total", by="instance"),
            "won by {{instance}}": "60 * " + total_rate("holdfast_node_elections_won_total", by="instance"),
            "changes": "60 * max(rate(holdfast_node_leader_changes_total[$__rate_interval]))",
        }),
        Panel("Holds, waiters, sessions, files", queries={
            "holds": "max(holdfast_node_holds)",
            "waiters": "max(holdfast_node_waiters)",
            "sessions": "max(holdfast_node_sessions)",
            "expired sessions": "max(holdfast_node_sessions_lapsed)",
            "files": "max(holdfast_node_files)",
        }),
    ],
    "Users": [
        Panel("Time since the latest lost lock", unit="s", queries={
            "{{user}} on {{host}}: {{holder}}, {{reason}}": f"time() - max by (user, host, holder, reason) ({LOSSES})",
        }),
        Panel("Top users in the last minute", queries={
            "{{user}}: {{by}}": "max by (user, by) (holdfast_node_top_users)",
        }),
        Panel("Quota usage of the largest users", unit="percentunit", maximum=1, queries={
            "{{user}}: {{of}}":
                "max by (user, of) (holdfast_node_quota_used / ignoring (user) group_left holdfast_node_quota)",
        }),
    ],
    "Node requests": [
        Panel("Requests, by kind", unit="reqps", queries={
            "{{kind}}": total_rate("holdfast_node_requests_total", by="kind"),
        }),
        Panel("Failed requests, by reason", unit="reqps", queries={
            "{{reason}}": total_rate("holdfast_node_request_failures_total", by="reason"),
        }),
        Panel("Lock events, by type", unit="ops", queries={
            "{{event}}": "max by (event) (rate(holdfast_node_lock_events_total[$__rate_interval]))",
        }),
        Panel("Request latency, p50", unit="s", queries={
            "{{class}}": quantile(0.5, "holdfast_node_request_duration_seconds", by="class"),
        }),
        Panel("Request latency, p99", unit="s", queries={
            "{{class}}": quantile(0.99, "holdfast_node_request_duration_seconds", by="class"),
        }),
        Panel("Node queue lengths", queries={
            "commands, {{instance}}": "holdfast_node_commands_queued",
            "entries in flight, {{instance}}": "holdfast_node_entries_in_flight",
            "reads, {{instance}}": "holdfast_node_reads_waiting",
            "writes, {{instance}}": "holdfast_node_store_writes_pending",
            "requests, {{instance}}": "holdfast_node_requests_in_flight",
        }),
    ],
    "Commits, reads, disk": [
        Panel("Commit latency (proposal until durable on a quorum)", unit="s", queries={
            "p50": quantile(0.5, "holdfast_node_commit_duration_seconds"),
            "p99": quantile(0.99, "holdfast_node_commit_duration_seconds"),
        }),
        Panel("Raft log write latency with fdatasync, p99", unit="s", queries={
            "{{instance}}": quantile(0.99, "holdfast_node_store_write_duration_seconds", by="instance"),
        }),
        Panel("Read round latency (leadership check), p99", unit="s", queries={
            "{{instance}}": quantile(0.99, "holdfast_node_read_round_duration_seconds", by="instance"),
        }),
        Panel("Batching: commands per log entry, reads per round", queries={
            "commands per entry": "sum(rate(holdfast_node_commands_proposed_total[$__rate_interval])) / "
                                  "sum(rate(holdfast_node_entries_proposed_total[$__rate_interval]))",
            "reads per round": "sum(rate(holdfast_node_reads_total[$__rate_interval])) / "
                               "sum(rate(holdfast_node_read_rounds_total[$__rate_interval]))",
        }),
        Panel("Replication and apply lag, in log entries", queries={
            "to apply, {{instance}}": "holdfast_node_apply_lag_entries",
            "to send to node {{peer}}": "holdfast_node_peer_lag_entries",
        }),
        Panel("Time since the leader last heard from each node", unit="s", queries={
            "node {{peer}}": "holdfast_node_peer_silence_seconds",
            "{{instance}} not connected to {{peer}}": "1 - holdfast_node_peer_connected",
        }),
    ],
    "Event loop and snapshots": [
        Panel("Event loop iteration time, p99 and maximum", unit="s", queries={
            "p99, {{instance}}": quantile(0.99, "holdfast_node_loop_turn_duration_seconds", by="instance"),
            "longest so far, {{instance}}": "holdfast_node_loop_turn_max_seconds",
            "longest during a snapshot, {{instance}}": "holdfast_node_loop_turn_snapshot_max_seconds",
        }),
        Panel("Mean snapshot duration", unit="s", queries={
            "{{instance}}": "rate(holdfast_node_snapshot_duration_seconds_sum[1h]) / "
                            "rate(holdfast_node_snapshot_duration_seconds_count[1h])",
        }),
        Panel("Snapshots taken, sent and installed per hour", queries={
            "snapshots {{result}}": "sum by (result) (increase(holdfast_node_snapshots_total[1h]))",
            "snapshots sent {{result}}": "sum by (result) (increase(holdfast_node_images_sent_total[1h]))",
            "snapshots installed": "sum(increase(holdfast_node_images_installed_total[1h]))",
        }),
    ],
    "Mounts": [
        Panel("FUSE requests, by operation", unit="ops", queries={
            "{{operation}}": total_rate("holdfast_mount_operations_total", by="operation"),
        }),
        Panel("FUSE request latency, p99", unit="s", queries={
            "{{operation}}": quantile(0.99, "holdfast_mount_operation_duration_seconds", by="operation"),
        }, description="The latency of setlkw (a blocking lock request) includes the time spent waiting for the lock."),
        Panel("Mount sessions at risk of expiry (jeopardy) or lost", queries={
            "{{state}}": 'sum by (state) (holdfast_mount_session_state{state=~"jeopardy|lost"})',
            "holds expired or broken": "sum(increase(holdfast_mount_lost_holds_total[$__rate_interval]))",
        }),
        Panel("Locks held and awaited through mounts", queries={
            "{{kind}}": "sum by (kind) (holdfast_mount_holds)",
            "waiting": "sum(holdfast_mount_waiters)",
        }),
        Panel("Pending FUSE requests", queries={
            "{{instance}}": "holdfast_mount_operations_pending",
        }),
        Panel("Requests rejected by the rate= mount option", unit="reqps", queries={
            "{{instance}}": total_rate("holdfast_mount_rate_limited_total", by="instance"),
        }),
    ],
    "Requests from mounts and gateways to the cluster": [
        Panel("Cluster response latency, p99", unit="s", queries={
            "{{job}} {{kind}}": quantile(0.99, "holdfast_client_request_duration_seconds", by="job, kind"),
        }),
        Panel("Failed, retried and rejected requests", unit="reqps", queries={
            "{{job}} {{reason}}": total_rate("holdfast_client_request_failures_total", by="job, reason"),
            "{{job}} retries": total_rate("holdfast_client_retries_total", by="job"),
            "{{job}} rejected: {{class}}": total_rate("holdfast_client_refused_total", by="job, class"),
        }),
        Panel("Unresponsive nodes (circuit breakers)", queries={
            "{{node}} {{state}}": 'sum by (node, state) (holdfast_client_breaker_state{state!="closed"})',
            "{{instance}} knows no leader": "1 - holdfast_client_in_touch",
        }),
    ],
    "Gateways": [
        Panel("HTTP requests, by endpoint and status", unit="reqps", queries={
            "{{call}} {{status}}": total_rate("holdfast_gateway_requests_total", by="call, status"),
        }),
        Panel("HTTP request latency, p99", unit="s", queries={
            "{{call}}": quantile(0.99, "holdfast_gateway_request_duration_seconds", by="call"),
        }, description="Includes the time spent waiting for a lock."),
        Panel("Denied, rate-limited and abandoned HTTP requests", unit="reqps", queries={
            "denied": total_rate("holdfast_gateway_denied_total"),
            "rate limited": total_rate("holdfast_gateway_rate_limited_total"),
            "client disconnected": total_rate("holdfast_gateway_hang_ups_total"),
        }),
        Panel("Open gateway connections, requests and streams", queries={
            "connections": "sum(holdfast_gateway_connections)",
            "requests": "sum(holdfast_gateway_requests_in_flight)",
            "waiting for locks": "sum(holdfast_gateway_waiting)",
            "event streams": "sum(holdfast_gateway_event_streams)",
        }),
        Panel("Client connections per node", queries={
            "{{instance}}": "holdfast_node_connections",
        }),
        Panel("Response bytes buffered for clients", unit="bytes", queries={
            "{{instance}}": "holdfast_node_clients_output_bytes",
        }),
    ],
    "Processes": [
        Panel("CPU", unit="percentunit", width=6, queries={
            "{{job}} {{instance}}": rate("process_cpu_seconds_total"),
        }),
        Panel("Resident memory", unit="bytes", width=6, queries={
            "{{job}} {{instance}}": "process_resident_memory_bytes",
        }),
        Panel("Open file descriptors", width=6, queries={
            "{{job}} {{instance}}": "process_open_fds",
        }),
        Panel("Free disk space", unit="percentunit", width=6, maximum=1, queries={
            "{{instance}}": "holdfast_disk_free_bytes / holdfast_disk_size_bytes",
        }),
        Panel("Versions", kind="table", width=12, queries={
            "": "holdfast_build_info",
        }),
        Panel("Days until certificates expire", unit="d", width=12, queries={
            "{{instance}} {{certificate}}": "(holdfast_certificate_expiry_timestamp_seconds - time()) / 86400",
        }),
    ],
}


def in_cluster(expression: str) -> str:
    """Restrict every metric in a PromQL expression to the clusters that the viewer has selected."""
    def restrict(selector: re.Match[str]) -> str:
        metric, labels = selector.groups()
        # Other programs export process_* metrics too.
        job = 'job=~"holdfast-.*"' if metric.startswith("process_") else None
        matchers = filter(None, [job, 'cluster=~"$cluster"', labels])
        return metric + "{" + ", ".join(matchers) + "}"
    return SELECTOR.sub(restrict, expression)


def field_defaults(panel: Panel) -> Json:
    defaults: Json = {"unit": panel.unit}
    if panel.maximum is not None:
        defaults["max"] = panel.maximum
    if panel.colors:
        steps = [{"color": color, "value": value} for color, value in panel.colors.items()]
        defaults["thresholds"] = {"mode": "absolute", "steps": steps}
    if panel.kind == "timeseries":
        stepped = {"drawStyle": "line", "lineInterpolation": "stepAfter", "fillOpacity": 30, "showPoints": "never"}
        line = {"fillOpacity": 8, "lineWidth": 1, "showPoints": "never", "spanNulls": False}
        defaults["custom"] = stepped if panel.stepped else line
        defaults["min"] = 0
    return defaults


def targets(panel: Panel) -> list[Json]:
    result = []
    for letter, (legend, query) in zip(string.ascii_uppercase, panel.queries.items()):
        target: Json = {"refId": letter, "datasource": DATASOURCE, "expr": in_cluster(query), "legendFormat": legend}
        if panel.kind != "timeseries":
            target["instant"] = True
        if panel.kind == "table":
            target["format"] = "table"
        result.append(target)
    return result


def panel_json(panel: Panel, position: Json) -> Json:
    result: Json = {
        "type": panel.kind,
        "title": panel.title,
        "datasource": DATASOURCE,
        "gridPos": position,
        "fieldConfig": {"defaults": field_defaults(panel), "overrides": []},
        "targets": targets(panel),
    }
    if panel.description:
        result["description"] = panel.description
    if panel.kind == "stat":
        result["options"] = {
            "colorMode": "value",
            "graphMode": "none",
            "reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False},
            "textMode": "auto",
        }
    elif panel.kind == "timeseries":
        result["options"] = {
            "legend": {"displayMode": "list", "placement": "bottom", "showLegend": True},
            "tooltip": {"mode": "multi", "sort": "desc"},
        }
    return result


def layout() -> list[Json]:
    """Return all section headings and panels, with their ids and positions."""
    items: list[Json] = []
    bottom = 0
    for title, panels in SECTIONS.items():
        items.append({"type": "row", "title": title, "collapsed": False, "panels": [],
                      "gridPos": {"h": 1, "w": GRID_WIDTH, "x": 0, "y": bottom}})
        bottom += 1
        x, y = 0, bottom
        for panel in panels:
            if x + panel.width > GRID_WIDTH:
                x, y = 0, bottom
            height = 4 if panel.kind == "stat" else 7
            items.append(panel_json(panel, {"h": height, "w": panel.width, "x": x, "y": y}))
            x += panel.width
            bottom = max(bottom, y + height)
    return [{"id": number, **item} for number, item in enumerate(items, 1)]


def variables() -> list[Json]:
    clusters = "label_values(holdfast_node_id, cluster)"
    return [
        {"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Data source", "hide": 0},
        {
            "name": "cluster",
            "type": "query",
            "label": "Cluster",
            "datasource": DATASOURCE,
            "query": {"query": clusters, "refId": "cluster"},
            "definition": clusters,
            "refresh": 2,
            "includeAll": True,
            "allValue": ".*",
            "multi": True,
            "current": {"text": "All", "value": "$__all"},
            "sort": 1,
            "hide": 0,
        },
    ]


def dashboard() -> Json:
    leader_change = {
        "name": "Another leader",
        "enable": True,
        "iconColor": "orange",
        "datasource": DATASOURCE,
        "expr": in_cluster("max(changes(holdfast_node_leader_id[1m])) > 0"),
        "titleFormat": "another leader",
    }
    return {
        "title": "Holdfast",
        "uid": "holdfast",
        "description": "Nodes, mounts and gateways of a Holdfast cluster; "
                       "jobs and labels as in packaging/prometheus/prometheus.yml.",
        "tags": ["holdfast"],
        "schemaVersion": 38,
        "version": 1,
        "editable": True,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": "now-3h", "to": "now"},
        "timezone": "browser",
        "annotations": {"list": [leader_change]},
        "templating": {"list": variables()},
        "panels": layout(),
    }


if __name__ == "__main__":
    print(json.dumps(dashboard(), indent=2))
