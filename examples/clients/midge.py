#!/usr/bin/env python3
"""A client of the midge agent on this host. Copy this file: it needs Python 3.10, and no packages.

    midge.py members                    prints the live members
    midge.py watch                      prints them again after each change
    midge.py leader                     prints the name of the leader
    midge.py send TEXT                  sends a message to the leader, and prints the answer
    midge.py lock NAME COMMAND ARG...   runs a command while it holds a lock
    midge.py lead COMMAND ARG...        runs a command while this node leads

There is a function for each request of docs/api.md. Its keywords are the arguments of the request, as in
`members(tag="role=db")`. Times are in seconds, unless their name says otherwise.
"""

import base64
import contextlib
import http.client
import json
import os
import secrets
import select
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from types import FrameType
from typing import Any

SOCKET = os.environ.get("MIDGE_API", "/run/midge/default.sock")
# A call fails if the agent is silent for this long, beyond the time that the call has asked it to wait.
PATIENCE = 10

Json = dict[str, Any]
# None leaves an argument out. The items of a list are joined by commas.
Argument = str | float | list[str] | None
# A fencing token, and an event that says when the work has to end.
Held = tuple[int, threading.Event]


class Refused(Exception):
    """The agent has refused a request. docs/api.md lists the codes."""

    def __init__(self, error: str, code: str) -> None:
        super().__init__(error)
        self.code = code


# What the functions raise if the agent refuses a request, ends or hangs.
FAILURES = (Refused, OSError, http.client.HTTPException)


def now() -> float:
    """Returns seconds on a clock that also counts the time for which the machine sleeps."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def until(deadline: float) -> float:
    return max(deadline - now(), 0.001)


# Requests


class Connection(http.client.HTTPConnection):
    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        deadline = now() + (self.timeout or PATIENCE)
        while now() + 0.02 < deadline:
            with contextlib.suppress(BlockingIOError):  # The backlog of the socket is full.
                return self.sock.connect(SOCKET)
            time.sleep(0.02)
        return self.sock.connect(SOCKET)


def encode(value: Argument) -> str:
    if isinstance(value, bool):
        return str(int(value))
    if isinstance(value, float):
        return f"{value:.3f}"
    return ",".join(value) if isinstance(value, list) else str(value)


def begin(
    method: str, path: str, query: Json | None = None, patience: float = PATIENCE, body: bytes | None = None
) -> http.client.HTTPResponse:
    """Sends a request, and returns the answer as soon as it begins."""
    if arguments := {name: encode(value) for name, value in (query or {}).items() if value is not None}:
        path += "?" + urllib.parse.urlencode(arguments)
    connection = Connection("midge", timeout=patience)
    try:
        connection.request(method, path, body, headers={"Accept": "application/json", "Connection": "close"})
        answer = connection.getresponse()
    except BaseException:
        connection.close()
        raise
    if answer.status >= http.HTTPStatus.BAD_REQUEST:
        with answer:
            refusal = json.load(answer)
        raise Refused(refusal["error"], refusal["code"])
    return answer


def ask(
    method: str, path: str, query: Json | None = None, patience: float = PATIENCE, body: bytes | None = None
) -> Json:
    with begin(method, path, query, patience, body) as answer:
        result: Json = json.load(answer)
    return result


def lines(answer: http.client.HTTPResponse) -> Iterator[Json]:
    """Yields what each member says. Raises `Refused` if the answers of some are lost."""
    with answer:
        for line in answer:
            if not line.endswith(b"\n"):
                raise ConnectionResetError("the agent has ended")
            if line.strip():
                row = json.loads(line)
                if "error" in row and "addr" not in row:
                    raise Refused(row["error"], row["code"])
                yield row


# Members


def members(state: str = "alive,suspect", tag: Argument = None) -> list[Json]:
    return list(ask("GET", "/v1/members", {"state": state, "tag": tag})["members"])


def owner(key: str, tag: Argument = None) -> Json:
    """Returns the live member that owns this key. Its field `self` says whether that is this node."""
    return ask("GET", "/v1/owner", {"key": key, "tag": tag})


def events(since: str | None = None) -> Iterator[Json | None]:
    """Yields each event. Yields None at the start, and after 5 s without an event.

    Whoever subscribes first, and then asks for the state after each event, misses no change.
    """
    # The agent sends an empty line every 5 s. After 10 s without one, this loop fails.
    with begin("GET", "/v1/events", {"since": since}) as answer:
        yield None
        for line in answer:
            # If the agent is killed, the last line may be cut off.
            if line.endswith(b"\n"):
                yield json.loads(line) if line.strip() else None
    raise ConnectionResetError("the agent has ended")


def watch() -> Iterator[list[Json]]:
    """Yields the members, and yields them again after each event."""
    changes = events()
    next(changes)
    yield members()
    for event in changes:
        if event:
            yield members()


def join(addr: str) -> Json:
    return ask("POST", "/v1/join", {"addr": addr})


def leave(wait: bool = False) -> Json:
    # A voter first hands over its vote.
    return ask("POST", "/v1/leave", {"wait": wait}, 45 + PATIENCE)


def forget(node: str) -> Json:
    return ask("POST", "/v1/forget", {"node": node})


def tags() -> Json:
    return ask("GET", "/v1/tags")


def set_tag(tag: str) -> Json:
    return ask("POST", "/v1/tags", {"set": tag})


def remove_tag(key: str) -> Json:
    return ask("POST", "/v1/tags", {"remove": key})


@contextlib.contextmanager
def held_tag(tag: str, after: float = 0) -> Iterator[None]:
    """Gives this node a tag, `after` seconds from now, until the block or the program ends: `with held_tag("a=b"):`"""
    done = threading.Event()

    def hold() -> None:
        done.wait(after)
        while not done.is_set():
            # The tag lasts as long as the connection. If the agent refuses it or restarts, this loop asks again.
            with contextlib.suppress(*FAILURES), begin("POST", "/v1/tags", {"hold": True, "set": tag}) as answer:
                while not done.wait(0.2):
                    if select.select([answer], [], [], 0)[0] and not answer.read1():
                        break
            done.wait(1)

    threading.Thread(target=hold, daemon=True).start()
    try:
        yield
    finally:
        done.set()


# The leader


def leader(for_ms: int | None = None, confirm: bool | None = None) -> Json:
    return ask("GET", "/v1/leader", {"for": for_ms, "confirm": confirm})


def voters() -> Json:
    return ask("GET", "/v1/voters")


def transfer(to: str | None = None) -> Json:
    return ask("POST", "/v1/transfer", {"to": to})


def config() -> Json:
    return ask("GET", "/v1/config")


def set_config(**constants: int) -> Json:
    """Changes constants of the council: `set_config(lease_ms=1200)`"""
    return ask("POST", "/v1/config", constants, 2 * PATIENCE)


def recovery() -> Json:
    """Says whether `recover` is possible, and changes nothing."""
    return ask("GET", "/v1/recover")


def recover(force: bool) -> Json:
    """Makes this node the only voter. There may then be two leaders: read docs/operations.md first."""
    return ask("POST", "/v1/recover", {"force": force})


@contextlib.contextmanager
def leadership() -> Iterator[Held]:
    """Waits until this node leads: `with leadership() as (token, lost): ...`

    The event `lost` is set a quarter of a lease (0.25 s by default) before another node can lead. The work has to end
    within this time. Raises `Refused` if this node can never lead.
    """

    # The agent promises that this node leads for 5/8 of a lease. Without another promise, the event is set after 3/8.
    # So a quarter remains, in which the work has to end. An operator may change the lease at any time.
    def confirm(deadline: float) -> tuple[int, float]:
        lease = ask("GET", "/v1/config", None, until(deadline))["lease_ms"]
        asked = now()
        answer = ask("GET", "/v1/leader", {"for": lease * 5 // 8}, until(deadline))
        return answer["token"], asked + lease * 3 / 8000 if answer["valid"] == "yes" else 0

    token, end = 0, 0.0
    # If the leader has no job, the leadership moves to a node with this tag. A job that ends at once must not move it.
    with held_tag("leader-job=yes", after=2):
        for _ in events():
            while not end and ask("GET", "/v1/leader", {"job": True})["valid"] == "yes":
                token, end = confirm(now() + PATIENCE)
                if not end:
                    time.sleep(0.1)
            if end:
                break
        with keep(token, end, confirm) as lost:
            yield token, lost


@contextlib.contextmanager
def keep(token: int, end: float, confirm: Callable[[float], tuple[int, float]]) -> Iterator[threading.Event]:
    """Yields an event that is set at the time `end`. As long as `confirm` returns the same token, it moves the end."""
    lost, done = threading.Event(), threading.Event()

    def renew(end: float) -> None:
        # Frequent renewals leave the most time for a restart of the agent.
        pause = 0.25
        while not done.wait(min(until(end) / 4, pause)) and now() < end:
            try:
                confirmed, later = confirm(end)
                end, pause = max(end, later) if confirmed == token else end, 0.25
            except FAILURES as failure:
                # With this code, another client may have the lock already. Any other failure is like silence.
                if isinstance(failure, Refused) and failure.code == "lost":
                    return
                pause = 0.05

    def guard() -> None:
        try:
            renew(end)
        finally:
            lost.set()

    thread = threading.Thread(target=guard, daemon=True)
    thread.start()
    try:
        yield lost
    finally:
        done.set()
        # A renewal that is still under way could take the lock again after its release.
        thread.join()


# Locks


def lock_path(name: str) -> str:
    return "/v1/locks/" + urllib.parse.quote(name, safe="")


def locks() -> list[Json]:
    return list(ask("GET", "/v1/locks")["locks"])


def check_lock(name: str, token: int) -> Json:
    """Raises `Refused` unless a client of this agent holds the lock with this token."""
    return ask("GET", lock_path(name), {"token": token})


def holders(name: str, after: str | None = None, wait: float | None = None) -> Json:
    """Says who holds a lock. With `after`, waits up to `wait` seconds until the `version` is another one."""
    return ask("GET", lock_path(name) + "/holders", {"after": after, "wait": wait}, (wait or 0) + PATIENCE)


def watch_holders(name: str) -> Iterator[list[Json]]:
    """Yields the holders of a lock, and yields them again after each change. Goes on when the leader changes."""
    version = None
    while True:
        try:
            answer = holders(name, version, PATIENCE if version else None)
        except Refused as refusal:
            if refusal.code != "no_leader":
                raise
            time.sleep(0.1)
            continue
        if answer["version"] != version:
            version = answer["version"]
            yield answer["holders"]


def unlock(name: str) -> Json:
    """Takes a lock from its holders, and returns when they no longer have it."""
    return ask("DELETE", lock_path(name) + "/holders", None, 15 + PATIENCE)


@contextlib.contextmanager
def lock(name: str, wait: float = 0, *, at_least: float | None = None, **options: Argument) -> Iterator[Held]:
    """Takes a lock, and waits for it up to `wait` seconds: `with lock("backup", wait=30) as (token, lost): ...`

    The event `lost` is set 1 s before another client can get the lock. The work has to end within this time. A restart
    of the agent within 2 s does not end it.

    The `options` are `slots`, `note`, `ttl` and `hold`. If this program is killed, the lock passes on after `ttl`, 10 s
    by default. With `hold=True` it passes on at once, which is right if all the work happens in this process.
    """
    path = lock_path(name)
    # With this text, it does no harm to repeat a request.
    options = {"request": secrets.token_hex(8), **options}

    with contextlib.ExitStack() as connections:

        def take(query: Json, patience: float) -> Json:
            answer = connections.enter_context(begin("PUT", path, {**options, **query}, patience))
            if not (line := answer.readline()):
                raise ConnectionResetError("the agent has ended")
            if not options.get("hold"):
                answer.close()
            taken: Json = json.loads(line)
            return taken

        held = take({"wait": wait, "at_least": at_least}, wait + PATIENCE)
        token, kept_until = held["token"], now() + (at_least or 0)

        def confirm(deadline: float) -> tuple[int, float]:
            nonlocal held
            asked = now()
            try:
                held = ask("POST", path + "/renew", {"token": token}, until(deadline))
            except Refused as refusal:
                if refusal.code != "lost" or "until" not in held:
                    raise
                # An agent that has restarted does not know the token. It asks the leader whether the lease still holds.
                rest = until(kept_until) if now() < kept_until else None
                held = take({"resume": token, "until": held["until"], "at_least": rest}, until(deadline))
            if held.get("revoked"):
                raise Refused("somebody has asked for the end of this lock", "lost")
            return token, asked + held["left_ms"] / 1000 - 1

        release = {"token": token, "unused": True}
        try:
            with keep(*confirm(now() + PATIENCE), confirm) as lost:
                del release["unused"]
                yield token, lost
        finally:
            with contextlib.suppress(*FAILURES):
                ask("DELETE", path, release)


# Messages


def send(message: bytes, timeout: float = 10, to: str | None = None) -> bytes:
    """Sends bytes to the program that answers messages on the leader, or on the node `to`, and returns its answer."""
    with begin("POST", "/v1/send", {"timeout": timeout, "to": to}, timeout + PATIENCE, message) as answer:
        return answer.read()


def broadcast(message: bytes, timeout: float = 10, **whom: Argument) -> list[Json]:
    """Sends bytes to all members, or to those that `tag`, `to` and `skip_self` select.

    Returns a row for each member, with its `answer` as bytes, or with an `error`.
    """
    rows = list(lines(begin("POST", "/v1/broadcast", {"timeout": timeout, **whom}, timeout + PATIENCE, message)))
    for row in rows:
        if "answer" in row:
            row["answer"] = row["answer"].encode()
        elif "answer_base64" in row:
            row["answer"] = base64.b64decode(row.pop("answer_base64"))
    return rows


@dataclass
class Message:
    """A message to this node. Call `answer`, `fail` or `decline`, once."""

    id: int
    kind: str
    sender: str
    # With the kind `send` to the leader: the fencing token of this node's leadership.
    token: int | None
    # For how many seconds the sender still waits.
    left: float
    body: bytes

    def held(self) -> http.client.HTTPResponse:
        """`with message.held():` lets the sender hear at once if the block or the program ends without an answer."""
        return begin("POST", f"/v1/inbox/{self.id}", {"hold": True})

    def answer(self, answer: bytes) -> None:
        ask("POST", f"/v1/inbox/{self.id}", body=answer)

    def fail(self, **cause: Argument) -> None:
        """The sender hears of the failure, and of a `cause`: `status`, `signal` or `exceeded`."""
        ask("POST", f"/v1/inbox/{self.id}", {"failed": True, **cause})

    def decline(self) -> None:
        """Says that nothing was done, so that the message is sent again."""
        ask("POST", f"/v1/inbox/{self.id}", {"declined": True})


def receive(kind: str | None = None, wait: float = 10) -> Message | None:
    """Returns the next message to this node, or None after `wait` seconds."""
    with begin("GET", "/v1/inbox", {"kind": kind, "wait": wait}, wait + PATIENCE) as answer:
        if answer.status == http.HTTPStatus.NO_CONTENT:
            return None
        head = answer.headers
        token = int(head["Midge-Token"]) if "Midge-Token" in head else None
        left = int(head["Midge-Left-Ms"]) / 1000
        return Message(int(head["Midge-Id"]), head["Midge-Kind"], head["Midge-From"], token, left, answer.read())


# The agent


def status() -> Json:
    return ask("GET", "/v1/status")


def stats() -> Json:
    return ask("GET", "/v1/stats")


def clock() -> Json:
    return ask("GET", "/v1/clock")


def metrics() -> str:
    with begin("GET", "/metrics") as answer:
        return answer.read().decode()


def healthy() -> bool:
    try:
        begin("GET", "/healthz").close()
    except FAILURES:
        return False
    return True


def ready(**conditions: Argument) -> bool:
    """Says whether the node has joined, and meets the conditions: `ready(leads=True)`, `ready(holds="backup")`"""
    try:
        begin("GET", "/readyz", conditions).close()
    except Refused as refusal:
        if refusal.code != "not_ready":
            raise
        return False
    return True


def set_log(level: str) -> Json:
    return ask("POST", "/v1/log", {"level": level})


def keys() -> list[Json]:
    return list(lines(begin("GET", "/v1/keys", None, 3 * PATIENCE)))


def use_key(fingerprint: str, without: Argument = None) -> Json:
    return ask("POST", "/v1/keys", {"use": fingerprint, "without": without}, 6 * PATIENCE)


def remove_key(fingerprint: str, without: Argument = None) -> Json:
    return ask("POST", "/v1/keys", {"remove": fingerprint, "without": without}, 6 * PATIENCE)


# The commands


def run(command: Sequence[str], token: int, lost: threading.Event) -> int:
    """Runs a command, and returns its exit status. Kills it when `lost` is set, and after SIGINT or SIGTERM."""
    signals = []

    def note(number: int, _: FrameType | None) -> None:
        signals.append(number)

    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, note)
    with subprocess.Popen(command, env={**os.environ, "MIDGE_TOKEN": str(token)}) as child:
        while child.poll() is None:
            if lost.wait(0.05):
                child.kill()
                sys.exit("killed the command: this node has lost the lock or the leadership")
            if signals:
                child.kill()
    return child.returncode


def show(rows: list[Json]) -> None:
    print(*(f"{row['name']} {row['addr']} {row['state']}" for row in rows), "", sep="\n", flush=True)


def main(arguments: list[str]) -> int | str | None:
    match arguments:
        case ["members"]:
            show(members())
        case ["watch"]:
            for rows in watch():
                show(rows)
        case ["leader"]:
            answer = leader()
            print(answer["name"] or answer["leader"] or answer["trouble"])
        case ["send", text]:
            # An answer may be any bytes.
            sys.stdout.buffer.write(send(os.fsencode(text)) + b"\n")
        case ["lock", name, *command] if command:
            with lock(name, wait=3600) as held:
                return run(command, *held)
        case ["lead", *command] if command:
            with leadership() as held:
                return run(command, *held)
        case _:
            return __doc__
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except FAILURES as failure:
        sys.exit(f"midge.py: {failure}")
