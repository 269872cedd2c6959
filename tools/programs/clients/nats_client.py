"""The client of JetStream's key-value store. The script `workload` describes its input and output."""

import asyncio
import sys

import nats


async def main() -> None:
    connection = await nats.connect("nats://127.0.0.1:4222", allow_reconnect=False)
    streams = connection.jetstream()
    # This opens the bucket if it exists. The server removes replaced values by itself.
    items = await streams.create_key_value(bucket="items")
    if sys.argv[1] == "dump":
        stream = await streams.stream_info("KV_items", subjects_filter=">")
        for subject in stream.state.subjects or []:
            row = await items.get(subject.removeprefix("$KV.items."))
            print(row.key, row.value.decode())
    else:
        for line in sys.stdin:
            if line.startswith("put"):
                _, key, value = line.split()
                await items.put(key, value.encode())
                print(key)
    await connection.close()


asyncio.run(main())
