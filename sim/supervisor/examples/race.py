"""Two threads withdraw from one account without a lock: `sim exec --seeds 0..20 -- python3 race.py`."""

import sys
import tempfile
import threading

balance = 100


def withdraw(name: str) -> None:
    global balance
    if balance >= 100:
        with tempfile.TemporaryFile("w") as receipt:
            receipt.write(f"{name} withdraws 100")
        balance -= 100


threads = [threading.Thread(target=withdraw, args=(name,)) for name in ["Ann", "Bob"]]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
if balance < 0:
    sys.exit(f"the balance is {balance}")
