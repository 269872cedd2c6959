"""The client of ZooKeeper. The script `workload` describes its input and output."""

import sys

from kazoo.client import KazooClient

client = KazooClient("127.0.0.1:2181")
client.start()
client.ensure_path("/items")

if sys.argv[1] == "dump":
    for key in client.get_children("/items"):
        print(key, client.get(f"/items/{key}")[0].decode())
else:
    for line in sys.stdin:
        if line.startswith("put"):
            _, key, value = line.split()
            put = client.set if client.exists(f"/items/{key}") else client.create
            put(f"/items/{key}", value.encode())
            print(key)
