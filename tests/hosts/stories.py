"""What .ci/hosts does with the README and the recipes. Runs the story that is named, or else lists all."""

import contextlib
import itertools
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterable
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM

from hosts import PATIENCE, ROOT, SHARED, WORK, Host, blocks, make_network, run_block, shell, show_logs, until

RECIPES = "docs/recipes.md"
# After this time, a lease that nobody has renewed is over.
LEASE = 5.5


def number(check: str, value: str) -> None:
    print(f"numbers: tests/hosts/stories.py::{check} {value}")


def three_hosts(files: Iterable[str] = ()) -> list[Host]:
    """The README's cluster, with which each story begins."""
    hosts = [Host(number, files) for number in (1, 2, 3)]
    (block,) = blocks("README.md", "On three hosts")
    assert block.expected
    run_block(block, hosts)
    return hosts


def make_leader(host: Host) -> None:
    until(f"{host.name} leads", lambda: host.run(f"midge transfer {host.name} && midge leader --check && echo yes"))


def watcher() -> None:
    """A lock moves between two nodes. The third one watches, and does not lead."""
    first, second, third = three_hosts()
    make_leader(first)
    watch = third.start("exec midge holder baton --watch", stdout=subprocess.PIPE)

    def wait_for(note: str) -> None:
        assert watch.stdout and any(line.split()[-1:] == [note] for line in watch.stdout)

    def hold(host: Host, note: str) -> subprocess.Popen[str]:
        return host.start(f"exec midge lock baton --note {note} -- cat", stdin=subprocess.PIPE)

    holder, times = hold(first, "first"), []
    wait_for("first")
    for turn, host in enumerate([second, first] * 5):
        waiter = hold(host, f"turn-{turn}")
        until("the next one waits", lambda: any(lock["queued"] for lock in first.ask("locks")["locks"]))
        assert holder.stdin
        start = time.monotonic()
        holder.stdin.close()
        wait_for(f"turn-{turn}")
        times.append(time.monotonic() - start)
        holder = waiter
    number("watcher/knows", f"{max(times):.3f} s, the slowest of {len(times)}")


def command(address: str, port: int, text: str) -> str:
    """The first line of what Redis answers, or nothing."""
    with (
        contextlib.suppress(OSError),
        socket.create_connection((address, port), timeout=3) as connection,
        connection.makefile() as answer,
    ):
        connection.sendall(text.encode() + b"\r\n")
        return answer.readline().strip()
    return ""


class Writer:
    """A client that writes through one HAProxy, 50 times a second."""

    def __init__(self, host: Host) -> None:
        # When each write began and ended, and whether it worked.
        self.writes: list[tuple[float, float, bool]] = []
        threading.Thread(target=self.write, args=[host], daemon=True).start()

    def write(self, host: Host) -> None:
        while True:
            start = time.monotonic()
            answer = command(host.address, 6380, "INCR writes")
            self.writes.append((start, time.monotonic(), answer.startswith(":")))
            time.sleep(0.02)

    def works_after(self, start: float) -> float:
        return until("a write works", lambda: next((end for at, end, ok in self.writes if at > start and ok), None))

    def failed_time(self, start: float) -> float:
        pairs = itertools.pairwise(list(self.writes))
        return sum(later - at for (at, _, ok), (later, _, _) in pairs if at > start and not ok)


def redis() -> None:
    hosts = three_hosts()
    (recipe,) = blocks(RECIPES, "Redis with failover")
    run_block(recipe, hosts)

    def holder() -> tuple[Host, int]:
        (row,) = until("a node holds the lock", lambda: hosts[0].ask("holder redis")["holders"])
        return next(host for host in hosts if host.name == row["node"]), row["token"]

    def replicate(copies: int) -> Host:
        """Waits until the holder has this many replicas, and a write through each HAProxy reaches them."""
        primary = holder()[0]
        until(f"{copies} replicas follow", lambda: primary.run("redis-cli info").count("state=online") == copies)
        # HAProxy takes turns among all servers that it believes to be up, so one write could work by luck.
        until("writes work", lambda: all(command(host.address, 6380, "INCR checks")[:1] == ":" for host in hosts * 3))
        until("the replicas have all", lambda: command(primary.address, 6379, f"WAIT {copies} 1000") == f":{copies}")
        return primary

    primary = replicate(2)
    assert command(primary.address, 6380, "SET kept 1") == "+OK"
    others = [host for host in hosts if host is not primary]
    writer = Writer(others[0])
    before = holder()
    for check, leader in ("restart_of_leader", primary), ("restart_of_follower", others[0]):
        make_leader(leader)
        start = writer.works_after(time.monotonic())
        with primary.agent_away():
            pass
        time.sleep(LEASE)
        assert holder() == before, "the restart of an agent has moved the lock"
        failed = writer.failed_time(start)
        number(f"redis/{check}", f"{failed:.1f} s")
        assert not failed, "writes have failed during the restart of an agent"

    server = r"\S*redis-server"
    start = time.monotonic()
    primary.signal(server, SIGKILL)
    until("Redis is dead", lambda: not primary.processes(server))
    number("redis/failover", f"{writer.works_after(time.monotonic()) - start:.1f} s")
    dead, primary = primary, replicate(1)
    assert primary is not dead and command(primary.address, 6380, "EXISTS kept") == ":1"
    # It comes back as a replica.
    dead.start(next(line for line in recipe.text.replace("\\\n", "").splitlines() if line.startswith("redis-server")))
    assert replicate(2) is primary

    # A Redis that hangs is replaced, too. When it wakes up, it still takes itself for the primary.
    primary.signal(server, SIGSTOP)
    until("the lock moves", lambda: holder()[0] is not primary)
    primary.signal(server, SIGCONT)
    hung, primary = primary, replicate(2)
    assert primary is not hung

    # Without its agent, a primary hears of no other one either, but HAProxy still reaches it.
    with primary.agent_away():
        until("it is a replica", lambda: "role:slave" in primary.run("redis-cli info"))
        until("writes work", lambda: all(command(host.address, 6380, "INCR checks")[:1] == ":" for host in hosts * 3))
    away, primary = primary, replicate(2)
    assert primary is not away

    # A primary that is cut off hears of no other one. It has to refuse writes by itself.
    make_leader(away)
    shell(f"ip link set {primary.name} nomaster")
    until("it refuses writes", lambda: primary.run("redis-cli incr lost | grep -E '^NOREPLICAS|^READONLY'"))
    until("the lock moves", lambda: away.run(f"midge holder redis | grep ^node | grep -v {primary.name}"))
    shell(f"ip link set {primary.name} master bridge")
    assert replicate(2) is not primary
    until("all have the same", lambda: all(command(host.address, 6379, "EXISTS kept lost") == ":1" for host in hosts))


def shards() -> None:
    files = ["examples/shards.py", "examples/clients/midge.py"]
    hosts = three_hosts(files)
    (recipe,) = blocks(RECIPES, "Shards")
    worker = r"\S*python3 shards.py"
    killed: dict[Host, float] = {}

    def spans() -> list[tuple[str, float, float, int, Host]]:
        """Who has worked on which shard from when to when, and with which token."""
        found = {}
        for host in hosts:
            for line in host.read("shards.log").split("\n")[:-1]:
                at, what, shard, token = line.split()
                begin = float(at) if what == "begins" else found[shard, token][1]
                end = killed.get(host, float("inf")) if what == "begins" else float(at)
                found[shard, token] = (shard, begin, end, int(token), host)
        return sorted(found.values(), key=lambda span: span[:3])

    def settle(workers: list[Host]) -> dict[str, Host]:
        """Waits until each shard is worked on where `midge owner` says."""
        names = {host.name for host in workers}
        listed = "members --tag worker=shards --state alive,suspect"
        until(
            f"{len(names)} workers are known", lambda: {row["name"] for row in hosts[0].ask(listed)["members"]} == names
        )
        script = "midge owner $(seq -f shard-%g 0 63) --tag worker=shards"
        by_name = {host.name: host for host in workers}
        owners = {f"shard-{n}": by_name[line.split()[0]] for n, line in enumerate(hosts[0].run(script).splitlines())}
        assert len(owners) == 64
        until("all shards are at their owners", lambda: {s[0]: s[4] for s in spans() if s[2] > time.time()} == owners)
        return owners

    def kill(host: Host) -> None:
        # The instant is taken while the worker stands still: none of its work is later, and it still has its locks.
        host.signal(worker, SIGSTOP)
        killed[host] = time.time()
        host.signal(worker, SIGKILL)

    run_block(recipe, hosts)
    few = settle(hosts)

    more = [Host(number, files) for number in range(4, 21)]
    for host in more:
        host.start("exec midge agent --key-file midge.key --join node-1,node-2,node-3 >midge.log 2>&1")
    hosts += more
    run_block(recipe, more)
    many = settle(hosts)
    assert all(many[shard] in (few[shard], *more) for shard in few), "a shard has moved between two old workers"

    victim = max(more, key=list(many.values()).count)
    kill(victim)
    rest = settle([host for host in hosts if host is not victim])
    assert all(rest[shard] is host for shard, host in many.items() if host is not victim)
    number("shards/owners_again", f"{max(span[1] for span in spans()) - killed[victim]:.1f} s")

    # The machines are shut down: half of them stop their worker first, and the others their agent.
    for host in more[::2]:
        if host is not victim:
            kill(host)
    for host in more:
        host.signal("midge agent", SIGTERM)
    assert settle(hosts[:3]) == few

    for earlier, later in itertools.pairwise(spans()):
        if earlier[0] == later[0]:
            assert earlier[2] <= later[1] and earlier[3] < later[3], f"two workers on one shard: {earlier}, {later}"


def nightly() -> None:
    hosts = three_hosts()
    short, resumed = (block.text.split(maxsplit=5)[5] for block in blocks(RECIPES, "A nightly job"))
    # cron would turn this sign into a new line.
    assert "%" not in short + resumed
    tools = WORK / "tools"
    tools.mkdir()
    (tools / "pg_dump").write_text("#!/bin/sh\nhostname >>/srv/runs; echo the dump\n")
    (tools / "pg_dump").chmod(0o755)

    # The first job is over before the next crontab starts, and the last one starts more than a lease later.
    for host, late, status in zip(hosts, (0, 0.5, LEASE), (0, 124, 124), strict=True):
        time.sleep(late)
        cron = host.start(f"PATH={tools}:$PATH; {short}", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        # cron would mail any output.
        output = cron.communicate(timeout=PATIENCE)[0]
        assert (output, cron.returncode) == ("", status), (output, cron.returncode)
    assert ((SHARED / "runs").read_text(), (SHARED / "shop.sql").read_text()) == ("node-1\n", "the dump\n")

    shutil.copy(ROOT / "examples/nightly.py", SHARED)
    for cron in [host.start(resumed, stdout=subprocess.PIPE) for host in hosts]:
        assert cron.communicate(timeout=PATIENCE)[0].endswith(": 20 shops, total 2190\n")


STORIES = {story.__name__: story for story in (watcher, redis, shards, nightly)}

if __name__ == "__main__":
    if len(sys.argv) == 1:
        print(*STORIES, sep="\n")
    else:
        make_network()
        try:
            STORIES[sys.argv[1]]()
        except Exception:
            show_logs()
            raise
