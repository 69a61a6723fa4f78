"""The client in Python, with the agent that MIDGE_BIN names. platform/tests/process/clients.rs tests its commands."""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "examples/clients"))
import midge  # noqa: E402

PATIENCE = 15
# The page is for browsers, and `quiet` for shells. `since` does the same as the header.
NOT_FOR_PROGRAMS = {("GET", "/", None), ("GET", "/v1/members", "quiet"), ("GET", "/v1/events", "Last-Event-ID")}


def eventually(look):
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with suppress(*midge.FAILURES):
            if result := look():
                return result
        time.sleep(0.05)
    raise AssertionError("waited in vain")


class Routes(unittest.TestCase):
    def test_client_has_each_route_and_argument_of_the_api(self):
        api = json.loads((ROOT / "docs/openapi.json").read_text())
        wanted = set()
        for path, methods in api["paths"].items():
            for method in methods.keys() - {"parameters"}:
                wanted.add((method.upper(), path, None))
                for argument in methods[method].get("parameters", []):
                    if "$ref" in argument:
                        argument = api["components"]["parameters"][argument["$ref"].split("/")[-1]]
                    if argument["in"] != "path":
                        wanted.add((method.upper(), path, argument["name"]))

        sent = set()

        def begin(method, path, query=None, patience=None, body=None):
            (route,) = [route for route in api["paths"] if re.fullmatch(re.sub(r"{\w+}", "[^/]+", route), path)]
            names = [name for name, value in (query or {}).items() if value is not None]
            sent.update((method, route, name) for name in [None, *names])
            # The first renewal finds an agent that has restarted.
            if route.endswith("/renew"):
                raise midge.Refused("", "lost")
            fields = {"token": 1, "until": 1, "left_ms": 5000, "lease_ms": 8000, "valid": "yes"}
            text = json.dumps({**fields, "members": [], "locks": []}).encode()
            answer = mock.MagicMock(status=204, **{"read.return_value": text, "readline.return_value": text})
            answer.__enter__.return_value = answer
            answer.fileno.side_effect = OSError
            return answer

        with mock.patch.object(midge, "begin", begin):
            self.call_each_function(lambda: ("POST", "/v1/tags", "hold") in sent)
        self.assertEqual(wanted - NOT_FOR_PROGRAMS - sent, set(), "the client lacks these")
        self.assertEqual(sent - wanted, set(), "the API lacks these")

    def call_each_function(self, holds_tag):
        for function in midge.status, midge.stats, midge.clock, midge.metrics, midge.healthy, midge.keys:
            function()
        for function in midge.voters, midge.config, midge.recovery, midge.locks, midge.tags, midge.leave:
            function()
        for function in midge.join, midge.forget, midge.transfer, midge.set_tag, midge.remove_tag, midge.set_log:
            function("a")
        for function in midge.members, midge.owner, midge.use_key, midge.remove_key:
            function("a", "b")
        next(midge.events("0"))
        midge.leader(100, True)
        midge.set_config(lease_ms=1, promise_ms=1, drift_ppm=1, heartbeat_ms=1, voters=1)
        midge.recover(True)
        midge.ready(leader=True, leads=True, holds="a")
        with midge.held_tag("a=b"), midge.leadership():
            eventually(holds_tag)
        with midge.lock("a/b", at_least=1, slots=1, note="c", ttl=1, hold=True):
            midge.check_lock("a", 1)
        with mock.patch.object(midge, "keep", side_effect=OSError), self.assertRaises(OSError), midge.lock("a"):
            self.fail("the work has begun")
        midge.holders("a", "0", 1)
        midge.unlock("a")
        midge.send(b"", to="a")
        midge.broadcast(b"", tag="a=b", to="a", skip_self=True)
        midge.receive("send")
        message = midge.Message(1, "send", "", None, 1, b"")
        message.fail(status=1, signal=1, exceeded="time")
        message.decline()
        message.held()


class RealAgent(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        midge.SOCKET = f"{directory.name}/api"
        with socket.socket(type=socket.SOCK_DGRAM) as free:
            free.bind(("127.0.0.1", 0))
            cls.address = f"127.0.0.1:{free.getsockname()[1]}"
        program = os.environ["MIDGE_BIN"]
        cls.key = subprocess.check_output([program, "keygen"], env={}, text=True).strip()
        cls.command = [program, "agent", "--name=a", "--bootstrap", "--keep-vote", f"--bind={cls.address}"]
        cls.command += [f"--api={midge.SOCKET}", f"--state-dir={directory.name}/state"]
        cls.start()
        cls.addClassCleanup(cls.stop)

    @classmethod
    def start(cls):
        cls.agent = subprocess.Popen(cls.command, env={"MIDGE_KEY": cls.key}, stderr=subprocess.DEVNULL)
        eventually(lambda: midge.ready(leads=True))

    @classmethod
    def stop(cls):
        cls.agent.kill()
        cls.agent.wait()

    def assert_refused(self, code, function, *arguments, **keywords):
        with self.assertRaises(midge.Refused) as caught:
            function(*arguments, **keywords)
        self.assertEqual(caught.exception.code, code, caught.exception)

    def test_agent_tells_about_itself(self):
        self.assertTrue(midge.healthy())
        self.assertEqual(midge.leader(for_ms=100, confirm=True)["name"], "a")
        self.assertEqual([row["addr"] for row in midge.keys()], [self.address])  # noqa: SIM118
        self.assertIn("\nmidge_", midge.metrics())

    def test_owner_follows_a_held_tag(self):
        with midge.held_tag("role=a b&c"):
            self.assertTrue(eventually(lambda: midge.owner("käse/1", tag=["role=x", "role=a b&c"]))["self"])
        eventually(lambda: not midge.members(tag="role=a b&c"))
        self.assert_refused("not_found", midge.owner, "käse/1", tag="role=a b&c")

    def test_messages_carry_any_bytes_and_failures(self):
        def serve():
            while (message := midge.receive(wait=PATIENCE)).body != b"fail":
                with message.held():
                    if message.body != b"drop":
                        message.answer(message.body.upper())
            message.fail(status=7)

        with ThreadPoolExecutor() as pool:
            served = pool.submit(serve)
            self.assertEqual(eventually(lambda: midge.send(b"a\xff")), b"A\xff")
            self.assertEqual(midge.send(b"b", to="a"), b"B")
            for text in b"c", b"\xff":
                self.assertEqual([row["answer"] for row in midge.broadcast(text)], [text.upper()])
            for text in b"drop", b"fail":
                self.assert_refused("program_failed", midge.send, text)
            served.result()
        self.assertIsNone(midge.receive(wait=0))

    def test_holder_is_watched_and_unlocked(self):
        changes = midge.watch_holders("a/b")
        self.assertEqual(next(changes), [])
        with ThreadPoolExecutor() as pool:
            with midge.lock("a/b", PATIENCE, note="ä & b") as (token, lost):
                self.assertEqual([(row["token"], row["note"]) for row in next(changes)], [(token, "ä & b")])
                self.assertTrue(midge.ready(holds="a/b"))
                unlocked = pool.submit(midge.unlock, "a/b")
                self.assertTrue(lost.wait(PATIENCE))
            unlocked.result()
        self.assertEqual(next(changes), [])
        self.assertFalse(midge.ready(holds="a/b"))

    def test_lock_stays_for_at_least_its_time(self):
        with midge.lock("report", PATIENCE, at_least=600):
            pass
        self.assert_refused("held", midge.lock("report").__enter__)
        self.assert_refused("bad_request", midge.lock("other", at_least=1, slots=2).__enter__)

    def test_locks_outlast_a_restart_but_not_the_end_of_the_agent(self):
        with midge.lock("x", PATIENCE, note="n") as renewed, midge.lock("y", PATIENCE, hold=True) as connected:
            self.stop()
            self.start()
            # Without the agent, the locks would be over by then.
            self.assertFalse(renewed[1].wait(5) or connected[1].is_set())
            self.assertEqual(
                [(row["token"], row["note"]) for row in midge.holders("x")["holders"]], [(renewed[0], "n")]
            )
            midge.check_lock("y", connected[0])
            self.stop()
            self.addCleanup(self.start)
            self.assertTrue(renewed[1].wait(PATIENCE) and connected[1].wait(PATIENCE))
