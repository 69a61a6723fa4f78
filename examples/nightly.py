#!/usr/bin/env python3
"""A nightly job that runs on one node at a time, and a store that refuses a node that has lost its lock.

Copy this file to every node, and put the same line into each crontab:

    0 2 * * *  midge lock nightly -- /srv/nightly.py /srv/report.db $(date -I)

One node gets the lock, and adds up the sales of all shops. If it fails before the end, the next node continues with the
next shop. The others find that nothing is left to do. They may get the lock after midnight, so the crontab has to pass
the date.

SQLite stands for the database of your cluster. The UPDATE statements are the same in PostgreSQL or MySQL.
"""

import os
import sqlite3
import sys
import time

SHOPS = 20

# A node that was paused for longer than its lock lasts may still run for a moment, while the next node has the lock.
# Each holder of the lock has a greater token than all holders before it. The store remembers the greatest token:
CLAIM = "UPDATE report SET token = :token WHERE night = :night AND token <= :token"
# The store refuses a write with any other token:
WRITE = "UPDATE report SET done = :done, sales = sales + :sales WHERE night = :night AND token = :token"


def count_sales(shop: int) -> int:
    """The work of the job."""
    time.sleep(0.1)
    return 100 + shop


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("nightly.py DATABASE NIGHT")
    path, night = sys.argv[1:]
    token = int(os.environ["MIDGE_TOKEN"])
    store = sqlite3.connect(path, timeout=60, isolation_level=None)
    store.execute("CREATE TABLE IF NOT EXISTS report (night PRIMARY KEY, token, done, sales)")
    store.execute("INSERT OR IGNORE INTO report VALUES (?, 0, 0, 0)", [night])

    def write(statement: str, **values: int) -> None:
        if store.execute(statement, {"night": night, "token": token, **values}).rowcount == 0:
            sys.exit(f"the store refuses token {token}: another node has got the lock")

    write(CLAIM)
    (done,) = store.execute("SELECT done FROM report WHERE night = ?", [night]).fetchone()
    for shop in range(done, SHOPS):
        write(WRITE, done=shop + 1, sales=count_sales(shop))
    (total,) = store.execute("SELECT SUM(sales) FROM report").fetchone()
    print(f"night {night}: {SHOPS} shops, total {total}")


if __name__ == "__main__":
    main()
