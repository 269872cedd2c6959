"""A server that echoes datagrams, and a client that sends it a number each 20 ms for four seconds."""

import socket
import sys
import threading
import time

own = socket.socket(type=socket.SOCK_DGRAM)


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def serve() -> None:
    own.bind(("0.0.0.0", 7))
    while True:
        own.sendto(*own.recvfrom(9))


def listen() -> None:
    while True:
        try:
            say(f"echo {own.recv(1)[0]}")
        except ConnectionRefusedError:
            say("refused")


def count() -> None:
    # Each host has its own ports.
    own.bind(("0.0.0.0", 7))
    own.connect(("127.0.1.1", 7))
    threading.Thread(target=listen, daemon=True).start()
    for number in range(200):
        own.send(bytes([number]))
        time.sleep(0.02)


{"serve": serve, "count": count}[sys.argv[1]]()
