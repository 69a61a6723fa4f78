#!/usr/bin/env python3
"""A worker that takes its share of 64 shards. Start one on each node, with clients/midge.py beside it."""

import contextlib
import threading
import time

import midge

SHARDS = [f"shard-{number}" for number in range(64)]
TAG = "worker=shards"


def work(shard: str, token: int, go_on: threading.Event, lost: threading.Event) -> None:
    """Your work, in steps of less than 1 s. Pass the token to the store, so that it can refuse a paused worker."""
    # One write for each line, because all threads share the output.
    print(f"{time.time():.6f} begins {shard} {token}\n", end="", flush=True)
    while go_on.is_set() and not lost.is_set():
        time.sleep(0.2)
    print(f"{time.time():.6f} ends {shard} {token}\n", end="", flush=True)


def serve(shard: str, is_mine: threading.Event) -> None:
    while is_mine.wait():
        # For a moment, two nodes may both think that they own the shard. Only one of them has its lock.
        with contextlib.suppress(*midge.FAILURES), midge.lock(shard, wait=2, hold=True) as (token, lost):
            work(shard, token, is_mine, lost)
        time.sleep(0.1)


def main() -> None:
    mine = {shard: threading.Event() for shard in SHARDS}
    for shard, is_mine in mine.items():
        threading.Thread(target=serve, args=(shard, is_mine), daemon=True).start()
    # The tag and the locks end with this process, however it ends.
    with midge.held_tag(TAG):
        owners: dict[str, str] = {}
        known: set[str] = set()
        asked = 0.0
        while True:
            # The agent may be restarting, or no worker may have the tag yet.
            with contextlib.suppress(*midge.FAILURES):
                workers = {worker["addr"] for worker in midge.members(tag=TAG)}
                # A new worker may own any shard. When one goes, only its own shards move.
                if workers - known or time.monotonic() > asked + 10:
                    owners, asked = {}, time.monotonic()
                known = workers
                for shard, is_mine in mine.items():
                    if owners.get(shard) not in workers:
                        owner = midge.owner(shard, tag=TAG)
                        owners[shard] = owner["addr"]
                        (is_mine.set if owner["self"] else is_mine.clear)()
            time.sleep(0.25)


if __name__ == "__main__":
    main()
