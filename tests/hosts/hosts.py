"""Hosts on one bridge, and the blocks of the manual that run on them. .ci/hosts gives this process its namespaces."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[2]
WORK = Path.home()
# What all hosts see as /srv.
SHARED = WORK / "srv"
# No story asserts speed, so each step may take this long.
PATIENCE = 60

T = TypeVar("T")


def until(what: str, look: Callable[[], T | None]) -> T:
    """Returns the first result that is not empty or false."""
    deadline = time.monotonic() + PATIENCE
    while not (result := look()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.05)
    return result


@dataclass
class Block:
    text: str
    # The output has to match each of these `<!-- expect: REGEX -->`.
    expected: list[str]


def blocks(page: str, heading: str) -> list[Block]:
    """The blocks of this section that are for hosts."""
    section = (ROOT / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    found = re.findall(
        r"^```(?:sh hosts|crontab)\n(.*?)^```\n((?:<!-- expect: [^\n]*\n)*)", section, re.MULTILINE | re.DOTALL
    )
    return [Block(text, re.findall(r"<!-- expect: (.*) -->", comments)) for text, comments in found]


def shell(script: str) -> str:
    return subprocess.check_output(["sh", "-ec", script], text=True)


def make_network() -> None:
    shell("ip link add bridge type bridge; ip addr add 10.77.0.254/24 dev bridge; ip link set bridge up")
    names = "".join(f"10.77.0.{number} node-{number}\n" for number in range(1, 100))
    (WORK / "hosts").write_text("127.0.0.1 localhost\n" + names)
    (WORK / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    SHARED.mkdir()
    # The README tells in words how the key gets to the hosts.
    shell("umask 077; midge keygen >~/midge.key")


class Host:
    """Has its own name, address, /run, /var/lib and directory."""

    def __init__(self, number: int, files: Iterable[str] = ()) -> None:
        self.name, self.address = f"node-{number}", f"10.77.0.{number}"
        self.directory = WORK / self.name
        self.directory.mkdir()
        for file in [WORK / "midge.key", *(ROOT / file for file in files)]:
            shutil.copy(file, self.directory)
        setup = f"""
            mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /var/lib; mount --bind {SHARED} /srv
            mount --bind ~/hosts /etc/hosts; [ ! -e /etc/resolv.conf ] || mount --bind ~/resolv.conf /etc/resolv.conf
            hostname {self.name}
            ip link add eth0 type veth peer name {self.name} netns 1
            ip addr add {self.address}/24 dev eth0; ip link set eth0 up; ip link set lo up
            echo ready; exec sleep infinity"""
        command = ["unshare", "--net", "--mount", "--uts", "sh", "-ec", setup]
        self.first = subprocess.Popen(command, stdout=subprocess.PIPE)
        assert self.first.stdout and self.first.stdout.readline(), f"{self.name} got no namespaces"
        shell(f"ip link set {self.name} master bridge up")

    def start(self, script: str, **streams: Any) -> subprocess.Popen[str]:
        enter = ["nsenter", "--target", str(self.first.pid), "--net", "--mount", "--uts"]
        with (self.directory / "shell.log").open("a") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **streams}
            return subprocess.Popen([*enter, "sh", "-ec", f"cd {self.directory}\n{script}"], text=True, **streams)

    def run(self, script: str) -> str:
        """Returns the output, which is empty after a failure."""
        process = self.start(script, stdout=subprocess.PIPE)
        output = process.communicate(timeout=PATIENCE)[0]
        return output.strip() if process.returncode == 0 else ""

    def ask(self, command: str) -> Any:
        return json.loads(until(f"`midge {command}` works", lambda: self.run(f"midge {command} --json")))

    def read(self, file: str) -> str:
        path = self.directory / file
        return path.read_text(errors="replace") if path.exists() else ""

    def processes(self, pattern: str) -> list[Path]:
        """The processes of this host whose command line begins like this, as their directories in /proc."""
        network, found = os.readlink(f"/proc/{self.first.pid}/ns/net"), []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):  # It has ended.
                line = (process / "cmdline").read_text().replace("\0", " ")
                if re.match(pattern, line) and os.readlink(process / "ns/net") == network:
                    found.append(process)
        return found

    def signal(self, pattern: str, number: signal.Signals) -> None:
        found = self.processes(pattern)
        assert found, f"{self.name} runs no {pattern}"
        for process in found:
            with suppress(ProcessLookupError):
                os.kill(int(process.name), number)

    @contextmanager
    def agent_away(self) -> Iterator[None]:
        (agent,) = self.processes("midge agent")
        line = (agent / "cmdline").read_text().replace("\0", " ")
        self.signal("midge agent", signal.SIGTERM)
        until("the agent has ended", lambda: not self.processes("midge agent"))
        yield
        self.start(f"exec {line} >>midge.log 2>&1")


def run_block(block: Block, hosts: list[Host]) -> None:
    """Runs a block on all these hosts at once, and checks what each prints."""
    starts = [len(host.read("shell.log")) for host in hosts]
    for host, start, process in zip(hosts, starts, [host.start(block.text) for host in hosts], strict=True):
        assert process.wait(PATIENCE) == 0, f"this block failed on {host.name}:\n{block.text}"
        output = host.read("shell.log")[start:]
        for pattern in block.expected:
            assert re.search(pattern, output, re.MULTILINE), f"on {host.name}, expected {pattern} from\n{block.text}"


def show_logs() -> None:
    for log in sorted(WORK.glob("node-[123]/*.log")):
        print(f"--- {log.relative_to(WORK)}", *log.read_text(errors="replace").splitlines()[-20:], sep="\n")
