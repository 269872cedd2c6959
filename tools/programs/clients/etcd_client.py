"""The client of etcd, for its JSON gateway. The script `workload` describes its input and output."""

import json
import sys
from base64 import b64decode, b64encode
from http import HTTPStatus
from http.client import HTTPConnection
from typing import Any

connection = HTTPConnection("127.0.0.1", 2379)


def call(path: str, **fields: str) -> dict[str, Any]:
    body = {name: b64encode(text.encode()).decode() for name, text in fields.items()}
    connection.request("POST", f"/v3/{path}", json.dumps(body))
    response = connection.getresponse()
    if response.status != HTTPStatus.OK:
        sys.exit(response.read().decode())
    return dict(json.load(response))


if sys.argv[1] == "dump":
    for row in call("kv/range", key="\0", range_end="\0").get("kvs", []):
        print(b64decode(row["key"]).decode(), b64decode(row["value"]).decode())
else:
    for line in sys.stdin:
        match line.split():
            case ["put", key, value]:
                call("kv/put", key=key, value=value)
                print(key)
            case ["compact"]:
                call("maintenance/defragment")
