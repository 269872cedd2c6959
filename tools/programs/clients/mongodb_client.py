"""The client of MongoDB. The script `workload` describes its input and output."""

import os
import sys

from pymongo import MongoClient

client = MongoClient("127.0.0.1", directConnection=True, w=1, journal=os.environ["SYNCS"] == "on")
items = client.store.items

if sys.argv[1] == "dump":
    for row in items.find():
        print(row["_id"], row["value"])
else:
    for line in sys.stdin:
        match line.split():
            case ["put", key, value]:
                items.replace_one({"_id": key}, {"value": value}, upsert=True)
                print(key)
            case ["compact"]:
                # This takes a checkpoint.
                client.admin.command("fsync")
