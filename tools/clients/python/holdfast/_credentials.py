"""A client's credentials, from its arguments or the environment."""
from __future__ import annotations

import asyncio
import base64
import inspect
import os
import pathlib
import re
from collections.abc import Callable
from typing import Any

from ._tasks import STALLED, TimedOut, bounded, in_thread, now, spawn
from ._types import Error

_VARIABLES = "HOLDFAST_BASIC_AUTH", "HOLDFAST_ACCESS_TOKEN", "HOLDFAST_ACCESS_TOKEN_FILE"
_FETCH = 30.0  # Time after which a call of the token function is abandoned.


class Credentials:
    """`header` is the Authorization line of a request, empty without credentials, or None until fetch() sets it."""

    def __init__(self, token: str | Callable[[], Any] | None, basic_auth: tuple[str, str] | None) -> None:
        if token is not None and basic_auth is not None:
            raise ValueError("conflicting credentials: pass either token or basic_auth")
        login = None if basic_auth is None else ":".join(basic_auth)
        self._failed = "the token function failed"
        if token is None and login is None:
            if len(present := [name for name in _VARIABLES if os.environ.get(name)]) > 1:
                raise ValueError(f"conflicting credentials: set only one of {' and '.join(present)}")
            login, token, file = (os.environ.get(name) or None for name in _VARIABLES)
            if login and ":" not in login:
                raise ValueError("invalid HOLDFAST_BASIC_AUTH: expected NAME:PASSWORD")
            if file:
                token = pathlib.Path(file).absolute().read_text
                self._failed = f"cannot read HOLDFAST_ACCESS_TOKEN_FILE {file!r}"
        self.header = "" if token is None else None
        if login:
            # A value from a secret file often ends with a line break.
            login = ":".join(part.rstrip("\r\n") for part in login.split(":", 1))
            self.header = f"Authorization: Basic {base64.b64encode(login.encode()).decode()}\r\n"
        self.refreshable = callable(token)
        self._token = token
        self._asynchronous = inspect.iscoroutinefunction(token)
        self._task: asyncio.Task[str] | None = None
        self._started = 0.0

    async def fetch(self, end: float) -> str:
        """Return a new header.  Concurrent requests on one loop share a call of the token function."""
        task = self._task
        if (not task or task.done() or task.get_loop() is not asyncio.get_running_loop()
                or now() - self._started > STALLED):
            task = self._task = spawn(bounded(self._fetch(), _FETCH))
            self._started = now()
        await asyncio.wait([task], timeout=end - now())
        if not task.done() or task.cancelled():
            raise TimedOut("the token function timed out")
        return task.result()

    async def _fetch(self) -> str:
        try:
            value: Any = await self._call(self._token) if callable(self._token) else self._token
            token = value.strip()
        except Exception as error:
            raise Error(f"{self._failed}: {error!r}") from error
        if not re.fullmatch("[!-~]+", token):
            raise Error("invalid access token: expected printable ASCII without spaces")
        header = self.header = f"Authorization: Bearer {token}\r\n"
        return header

    async def _call(self, function: Callable[[], Any]) -> Any:
        """Call the token function.  It may block, so it runs in a thread until it is known to be asynchronous."""
        try:
            value = function() if self._asynchronous else await in_thread(function)
        except RuntimeError as error:
            if self._asynchronous or not re.search("no (running|current) event loop", str(error)):
                raise
            value = function()  # The function creates a task or a future.
        self._asynchronous = inspect.isawaitable(value)
        return await value if self._asynchronous else value
