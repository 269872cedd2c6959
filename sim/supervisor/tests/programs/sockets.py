"""Prints what TCP and UDP do within a host. The supervisor and the real kernel must lead to the same lines."""

import errno
import select
import socket
import struct
import threading
import time
from collections.abc import Callable
from socket import IPPROTO_TCP, SHUT_RD, SHUT_RDWR, SHUT_WR, SO_REUSEADDR, SO_REUSEPORT, SOCK_DGRAM, SOL_SOCKET

FREE = ("127.0.0.1", 0)
POLLS = select.POLLIN | select.POLLOUT | select.POLLRDHUP


def attempt(action: Callable[..., object], *arguments: object) -> object:
    try:
        return action(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno or 0]


def new(*options: int, kind: int = socket.SOCK_STREAM) -> socket.socket:
    own = socket.socket(type=kind)
    for option in options:
        own.setsockopt(SOL_SOCKET, option, 1)
    return own


def bound(*options: int, kind: int = socket.SOCK_STREAM, address: tuple[str, int] = FREE) -> socket.socket:
    own = new(*options, kind=kind)
    own.bind(address)
    if kind == socket.SOCK_STREAM:
        own.listen()
    return own


def pair(*options: int) -> tuple[socket.socket, socket.socket]:
    with bound(*options) as listener:
        client = new()
        client.connect(listener.getsockname())
        return client, listener.accept()[0]


def events(own: socket.socket, awaited: int) -> int:
    poll = select.poll()
    poll.register(own, awaited)
    poll.poll()
    poll.modify(own, POLLS)
    return poll.poll()[0][1]


def state(own: socket.socket) -> int:
    return own.getsockopt(IPPROTO_TCP, socket.TCP_INFO, 104)[0]


def writes() -> None:
    client, server = pair()
    address = server.getsockname()
    print(client.sendto(b"a", address), client.sendmsg([b"b"], [], 0, address), server.recv(2, socket.MSG_WAITALL))
    server.shutdown(SHUT_RD)
    print(server.recv(1), client.send(b"c"), client.send(b"d"), server.send(b"e"), client.recv(1))
    print(attempt(new().recv, 1), attempt(new().send, b"x"), attempt(new().shutdown, SHUT_WR))
    client, server = pair()
    print(sum(client.send(b"x") for _ in range(500)), len(server.recv(500, socket.MSG_WAITALL)))


def connects() -> None:
    listener, client, hasty = new(), new(), new()
    listener.bind(FREE)
    address = listener.getsockname()
    print(state(client), attempt(client.connect, address))
    listener.listen()
    print(state(listener), attempt(client.connect, address), state(client), attempt(client.connect, address))
    hasty.setblocking(False)
    print(attempt(hasty.connect, address), events(hasty, select.POLLOUT), hasty.getsockopt(SOL_SOCKET, socket.SO_ERROR))
    print(pair(socket.SO_KEEPALIVE)[1].getsockopt(SOL_SOCKET, socket.SO_KEEPALIVE))
    listener = bound()
    threading.Timer(0.01, listener.shutdown, [SHUT_RDWR]).start()
    print(attempt(listener.accept))


def closes() -> None:
    client, server = pair()
    server.close()
    print(events(client, select.POLLIN), state(client), client.recv(1), client.send(b"x"))
    print(events(client, 0) & select.POLLHUP, attempt(client.send, b"x"), state(client), attempt(client.getpeername))
    client, server = pair()
    server.setsockopt(SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    server.send(b"last")
    server.close()
    print([attempt(client.recv, 9) for _ in range(3)], attempt(client.shutdown, SHUT_WR))
    client, server = pair()
    print(client.send(b"unread"), events(server, select.POLLIN))
    server.close()
    print(attempt(client.recv, 1))


def ports() -> None:
    for options in ((), (SO_REUSEADDR,)):
        for first in (0, 1):
            ends = pair(*options)
            address = ends[1].getsockname()
            print(attempt(new().bind, address), end=" ")
            ends[first].close()
            ends[1 - first].recv(1)
            ends[1 - first].close()
            time.sleep(0.01)
            print(attempt(new().bind, address), attempt(new(SO_REUSEADDR).bind, address))
    listener = bound(SO_REUSEADDR)
    print(attempt(new(SO_REUSEADDR).bind, ("0.0.0.0", listener.getsockname()[1])), attempt(listener.bind, FREE))
    for kind in (socket.SOCK_STREAM, SOCK_DGRAM):
        one = bound(SO_REUSEPORT, kind=kind)
        address = one.getsockname()
        other = bound(SO_REUSEPORT, kind=kind, address=address)
        for _ in range(32):
            with new(kind=kind) as client:
                client.connect(address)
                client.send(b"x")
        print(events(one, select.POLLIN) & events(other, select.POLLIN) & select.POLLIN)
        print(attempt(new(kind=kind).bind, address))
        one.close()
        print(attempt(new(kind=kind).connect, address))


def datagrams() -> None:
    server, client, stranger = bound(kind=SOCK_DGRAM), new(kind=SOCK_DGRAM), new(kind=SOCK_DGRAM)
    address = server.getsockname()
    print(attempt(client.send, b"x"), attempt(client.sendto, bytes(65508), address))
    print([client.sendto(bytes(size), address) for size in (0, 65507, 9)], client.getsockname()[0])
    print(server.recv(9), len(server.recv(1 << 16)), server.recvmsg(2)[:3])
    client.connect(address)
    print(client.getpeername() == address, client.send(b"x"), server.recvfrom(9)[1] == client.getsockname())
    # The client now takes only what the server sends.
    stranger.connect(client.getsockname())
    print(stranger.send(b"a"), attempt(stranger.recv, 1), server.sendto(b"b", client.getsockname()), client.recv(1))
    print(stranger.send(b"a"), events(stranger, 0), attempt(stranger.send, b"a"))
    client.shutdown(SHUT_RDWR)
    print(client.recv(1), attempt(client.send, b"x"))


def corks() -> None:
    server, client = bound(kind=SOCK_DGRAM), new(kind=SOCK_DGRAM)
    address, udp_cork = server.getsockname(), (socket.IPPROTO_UDP, 1)
    print(client.sendto(b"a", socket.MSG_MORE, address), client.send(b"b"), server.recv(9))
    client.setsockopt(*udp_cork, 1)
    print(client.getsockopt(*udp_cork), client.sendto(b"c", address), client.send(b"d"))
    print(attempt(server.recv, 9, socket.MSG_DONTWAIT))
    client.setsockopt(*udp_cork, 0)
    print(server.recv(9))


for part in (writes, connects, closes, ports, datagrams, corks):
    print("==", part.__name__)
    part()
