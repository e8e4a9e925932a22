"""The rows of tools/bench/stalls for the requests that a node accepts."""
from collections.abc import Iterator

from stalls_frame import Call, Client, Row


def ping(client: Client) -> Iterator[Call]:
    with client.site.leader.connect() as connection:
        yield lambda: connection.request(6, b"")


ROWS = [Row("node: ping", ("frame:ping",), ping)]
