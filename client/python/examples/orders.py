"""A worker that marks each order as shipped once, however many copies of it run.

    CREATE TABLE orders (id INTEGER PRIMARY KEY, state TEXT DEFAULT 'new', fence BIGINT NOT NULL DEFAULT 0);

Run it as: python orders.py 127.0.0.1:5625 orders.db
"""

import functools
import sqlite3
import sys
import time

import stile_lock as stile


def ship(database: sqlite3.Connection, order: int, lock: stile.Lock) -> None:
    with database:  # one transaction
        stile.fence.update(database, "orders", {"id": order}, {}, lock.token)  # shuts out earlier holders
        if database.execute("SELECT state FROM orders WHERE id = ?", [order]).fetchone() != ("new",):
            return  # another worker has shipped the order since this one listed it
        stile.fence.update(database, "orders", {"id": order}, {"state": "shipped"}, lock.token)
    print(f"shipped {order}", flush=True)


def work(locks: stile.Client, database: sqlite3.Connection) -> None:
    while orders := database.execute("SELECT id FROM orders WHERE state = 'new'").fetchall():
        for (order,) in orders:
            # Skip an order that another worker has. If that worker dies, a later pass ships it.
            locks.run_if_free(f"orders/{order}", functools.partial(ship, database, order))
        time.sleep(0.1)


if __name__ == "__main__":
    with stile.Client(sys.argv[1]) as locks:
        work(locks, sqlite3.connect(sys.argv[2], timeout=20))
