#!/usr/bin/env python3
"""A client of the midge agent on this host. Copy this file: it needs Python 3.8, and no packages.

    midge.py members                    prints the live members
    midge.py watch                      prints them again after each change
    midge.py leader                     prints the name of the leader
    midge.py send TEXT                  sends a message to the leader, and prints the answer
    midge.py lock NAME COMMAND ARG...   runs a command while it holds a lock
    midge.py lead COMMAND ARG...        runs a command while this node leads
"""

import contextlib
import http.client
import json
import os
import select
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.parse

SOCKET = os.environ.get("MIDGE_API", "/run/midge/default.sock")


class Refused(Exception):
    """The agent has refused a request. docs/api.md lists the codes."""

    def __init__(self, error, code):
        super().__init__(error)
        self.code = code


# What the functions raise if the agent refuses a request, ends or hangs.
FAILURES = (Refused, OSError, http.client.HTTPException)


class Connection(http.client.HTTPConnection):
    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        for _ in range(50):
            with contextlib.suppress(BlockingIOError):  # The backlog of the socket is full.
                return self.sock.connect(SOCKET)
            time.sleep(0.02)
        return self.sock.connect(SOCKET)


def begin(method, path, timeout=10, body=None):
    """Sends a request, and returns the answer as soon as it begins."""
    connection = Connection("midge", timeout=timeout)
    connection.request(method, path, body, headers={"Accept": "application/json", "Connection": "close"})
    answer = connection.getresponse()
    if answer.status >= 400:
        refusal = json.load(answer)
        raise Refused(refusal["error"], refusal["code"])
    return answer


def ask(method, path, timeout=10):
    with begin(method, path, timeout) as answer:
        return json.load(answer)


def members():
    return ask("GET", "/v1/members?state=alive,suspect")["members"]


def events():
    """Yields each event. Yields None at the start, and after 5 s without an event.

    Whoever subscribes first, and then asks for the state after each event, misses no change.
    """
    # The agent sends an empty line every 5 s. After 10 s without one, this loop fails.
    with begin("GET", "/v1/events") as lines:
        yield None
        for line in lines:
            # If the agent is killed, the last line may be cut off.
            if line.endswith(b"\n"):
                yield json.loads(line) if line.strip() else None
    raise ConnectionResetError("the agent has ended")


def watch():
    """Yields the members, and yields them again after each event."""
    changes = events()
    next(changes)
    yield members()
    for event in changes:
        if event:
            yield members()


def leader():
    return ask("GET", "/v1/leader")


def send(message, timeout=10):
    """Sends bytes to the program that answers messages on the leader, and returns its answer."""
    with begin("POST", f"/v1/send?timeout={timeout}", timeout + 10, message) as answer:
        return answer.read()


def now():
    """Returns seconds on a clock that also counts the time for which the machine sleeps."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


@contextlib.contextmanager
def held_tag(tag, after=0):
    """Gives this node a tag, `after` seconds from now, until the block or the program ends: `with held_tag("a=b"):`"""
    done = threading.Event()

    def run():
        done.wait(after)
        while not done.is_set():
            # The tag lasts as long as the connection. If the agent refuses it or restarts, this loop asks again.
            path = "/v1/tags?hold=1&set=" + urllib.parse.quote(tag, safe="")
            with contextlib.suppress(*FAILURES), begin("POST", path) as answer:
                while not done.wait(0.2):
                    if select.select([answer], [], [], 0)[0] and not answer.read1():
                        break
            done.wait(1)

    threading.Thread(target=run, daemon=True).start()
    try:
        yield
    finally:
        done.set()


@contextlib.contextmanager
def leadership():
    """Waits until this node leads: `with leadership() as (token, lost): ...`

    The event `lost` is set a quarter of a lease (0.25 s by default) before another node can lead. The work has to end
    within this time. Raises `Refused` if this node can never lead.
    """
    end = 0

    # The agent promises that this node leads for 5/8 of a lease. Without another promise, the event is set after 3/8.
    # So a quarter remains, in which the work has to end. An operator may change the lease at any time.
    def confirm(timeout=10):
        lease = ask("GET", "/v1/config", timeout)["lease_ms"]
        asked = now()
        answer = ask("GET", f"/v1/leader?for={lease * 5 // 8}", timeout)
        return answer["token"], asked + lease * 3 / 8000 if answer["valid"] == "yes" else 0

    # If the leader has no job, the leadership moves to a node with this tag. A job that ends at once must not move it.
    with held_tag("leader-job=yes", after=2):
        for _ in events():
            while not end and ask("GET", "/v1/leader?job=1")["valid"] == "yes":
                token, end = confirm()
                if not end:
                    time.sleep(0.1)
            if end:
                break
        with keep(token, end, confirm) as lost:
            yield token, lost


@contextlib.contextmanager
def lock(name, wait=0):
    """Takes a lock, and waits for it up to `wait` seconds: `with lock("backup", wait=30) as (token, lost): ...`

    The event `lost` is set 1 s before another client can get the lock. The work has to end within this time.
    """
    path = "/v1/locks/" + urllib.parse.quote(name, safe="")
    token = ask("PUT", f"{path}?wait={wait}", wait + 10)["token"]

    def confirm(timeout=10):
        asked = now()
        answer = ask("POST", f"{path}/renew?token={token}", timeout)
        return token, asked + answer["left_ms"] / 1000 - 1

    try:
        with keep(*confirm(), confirm) as lost:
            yield token, lost
    finally:
        # Without this request, the agent releases the lock after 10 s.
        with contextlib.suppress(*FAILURES):
            ask("DELETE", f"{path}?token={token}")


@contextlib.contextmanager
def keep(token, end, confirm):
    """Yields an event that is set at the time `end`. As long as `confirm` returns the same token, it moves the end."""
    lost, done = threading.Event(), threading.Event()

    def run():
        last = end
        while not done.wait(max(last - now(), 0) / 4):
            left = last - now()
            if left < 0.001:
                return lost.set()
            try:
                # This may be two requests, one after the other.
                confirmed, until = confirm(left / 2)
                last = max(last, until) if confirmed == token else last
            except FAILURES as failure:
                # With this code, another client may have the lock already. Any other failure is like silence.
                if getattr(failure, "code", None) == "lost":
                    return lost.set()

    threading.Thread(target=run, daemon=True).start()
    try:
        yield lost
    finally:
        done.set()


def run(command, token, lost):
    """Runs a command, and returns its exit status. Kills it when `lost` is set, and after SIGINT or SIGTERM."""
    signals = []
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda received, _: signals.append(received))
    with subprocess.Popen(command, env={**os.environ, "MIDGE_TOKEN": str(token)}) as child:
        while child.poll() is None:
            if lost.wait(0.05):
                child.kill()
                sys.exit("killed the command: this node has lost the lock or the leadership")
            if signals:
                child.kill()
    return child.returncode


def show(rows):
    print(*(f"{row['name']} {row['addr']} {row['state']}" for row in rows), "", sep="\n", flush=True)


def main(command="", *arguments):
    if command == "members":
        show(members())
    elif command == "watch":
        for rows in watch():
            show(rows)
    elif command == "leader":
        answer = leader()
        print(answer["name"] or answer["leader"] or answer["trouble"])
    elif command == "send" and len(arguments) == 1:
        # An answer may be any bytes.
        sys.stdout.buffer.write(send(os.fsencode(arguments[0])) + b"\n")
    elif command == "lock" and len(arguments) > 1:
        with lock(arguments[0], wait=3600) as held:
            return run(arguments[1:], *held)
    elif command == "lead" and arguments:
        with leadership() as held:
            return run(arguments, *held)
    else:
        return __doc__


if __name__ == "__main__":
    try:
        sys.exit(main(*sys.argv[1:]))
    except FAILURES as failure:
        sys.exit(f"midge.py: {failure}")
