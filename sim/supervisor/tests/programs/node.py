"""Small servers and clients for clusters. The argument names a function. Few imports keep the start short."""

import _socket as sockets
import errno
import posix as os
import sys
import time

FIRST = ("127.0.1.1", 7)
DATA = os.environ.get(b"DATA")


def say(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def attempt(action, *arguments):
    try:
        return action(*arguments)
    except OSError as error:
        return errno.errorcode.get(error.errno, "timeout")


def listen():
    listener = sockets.socket()
    listener.bind(("0.0.0.0", 7))
    listener.listen()
    return listener


def connect(address=FIRST, timeout=None):
    connection = sockets.socket()
    connection.settimeout(timeout)
    connection.connect(address)
    return connection


def serve(handle):
    listener = listen()
    while True:
        descriptor, peer = listener._accept()
        connection = sockets.socket(fileno=descriptor)
        say("from", peer[0], "to", connection.getsockname()[0])
        attempt(handle, connection)
        connection.close()


def echo():
    def handle(connection):
        while data := connection.recv(999):
            say("got", data.decode())
            connection.sendall(data)

    serve(handle)


def sink():
    def handle(connection):
        data = b"".join(iter(lambda: connection.recv(1 << 20), b""))
        connection.sendall(str(data == bytes(range(251)) * 16_000).encode())

    serve(handle)


def flood():
    connection = connect()
    connection.sendall(bytes(range(251)) * 16_000)
    say("sent")
    connection.shutdown(sockets.SHUT_WR)
    say(connection.recv(9), connection.recv(9))


def ping():
    connection = connect()
    time.sleep(1.5)
    say("send", attempt(connection.send, b"0123456789"))
    say("recv", attempt(connection.recv, 10, sockets.MSG_WAITALL))
    time.sleep(0.1)
    say("again", attempt(connection.send, b"!"))


def dial():
    time.sleep(1.5)
    for timeout in (0.2, None):
        say("dial", attempt(lambda timeout=timeout: connect(timeout=timeout).close()))


def neighbour():
    _listener = listen()
    say("bind", attempt(sockets.socket().bind, (FIRST[0], 8)))
    say("local", connect(("127.0.0.1", 7)).getpeername()[0])
    time.sleep(0.25)
    ping()
    time.sleep(99)


def impatient():
    listener = listen()
    listener.setsockopt(sockets.SOL_SOCKET, sockets.SO_RCVTIMEO, (1).to_bytes(16, "little"))
    connection = sockets.socket(fileno=listener._accept()[0])
    result = attempt(connection.recv, 1)
    connection.shutdown(sockets.SHUT_RD)
    time.sleep(1)
    connection.send(str(result).encode())
    time.sleep(99)


def hasty():
    connection = sockets.socket()
    connection.setblocking(False)
    say(attempt(connection.connect, FIRST), attempt(connection.send, b"early"))
    connection.setblocking(True)
    time.sleep(1.5)
    say(connection.send(b"late"), attempt(connection.recv, 9))


def spliced():
    datagrams = sockets.socket(type=sockets.SOCK_DGRAM)
    datagrams.connect(FIRST)
    os.sendfile(datagrams.fileno(), os.open(__file__, os.O_RDONLY), 0, 1)


def journal():
    """Appends a sector each 100 ms to one file with a sync, and to another one without."""
    _listener = listen()
    os.chdir(DATA)
    say("names", *sorted(os.listdir()))
    say("booted", attempt(os.mkdir, "/dev/shm/mark") is None)
    synced, lazy, room = (os.open(name, os.O_RDWR | os.O_CREAT) for name in ("synced", "lazy", "room"))
    say("found", *(os.read(file, 1 << 20).count(b"x") // 512 for file in (synced, lazy)), os.fstat(room).st_size)
    os.posix_fallocate(room, 0, 1 << 29)
    os.fsync(room)
    while True:
        time.sleep(0.1)
        say("write", *(attempt(os.write, file, b"x" * 512) for file in (synced, lazy)))
        say("sync", attempt(os.fsync, synced))


def wasteful():
    """Makes as many needless calls before each line as the variable WASTE says."""
    for _ in range(3):
        for _ in range(int(os.environ[b"WASTE"])):
            os.close(os.open("/dev/null", os.O_RDONLY))
            time.monotonic()
        say("time", time.monotonic())
        time.sleep(0.1)


def clocks():
    _listener = listen()
    while True:
        reads = [time.monotonic() for _ in range(100)]
        time.sleep(0.1)
        assert reads == sorted(reads)
        assert time.monotonic() >= reads[-1] + 0.1
        say(time.monotonic(), time.time())


def dates():
    ctypes = __import__("ctypes")
    _listener, library, date = listen(), ctypes.CDLL(None), int(time.time()) + 30
    if os.fork():
        library.clock_nanosleep(time.CLOCK_REALTIME, 1, (ctypes.c_long * 2)(date, 0), None)
    else:
        timer = library.timerfd_create(time.CLOCK_REALTIME, 0)
        library.timerfd_settime(timer, 1, (ctypes.c_long * 4)(0, 0, date, 0), None)
        os.read(timer, 8)
    say("awake")
    time.sleep(99)


def brief():
    _listener = listen()
    time.sleep(1)
    sys.exit(3)


globals()[sys.argv[1]]()
