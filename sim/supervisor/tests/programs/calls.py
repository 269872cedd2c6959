"""Makes each call that the supervisor imitates, and prints what it sees. The real kernel must lead to the same lines.

No line depends on how fast the machine is: a wait is at least so long, and a signal repeats until it has interrupted.
"""

import ctypes
import errno
import fcntl
import json
import mmap
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

NUMBERS = json.loads(sys.argv[1])
libc = ctypes.CDLL(None, use_errno=True)
libc.syscall.restype = ctypes.c_long
buffer = ctypes.create_string_buffer
HERE, SHORT = -100, 0.02
NANOS, MICROS = int(SHORT * 1e9), int(SHORT * 1e6)


def call(name, *args):
    args = [ctypes.c_long(arg) if isinstance(arg, int) else arg for arg in args + (0,) * (6 - len(args))]
    result = libc.syscall(ctypes.c_long(NUMBERS[name]), *args)
    return errno.errorcode[ctypes.get_errno()] if result == -1 else result


def show(name, *args):
    print(name, call(name, *args))


def words(*values):
    return (ctypes.c_long * 40)(*values)


def vector(*buffers):
    return words(*[word for part in buffers for word in (ctypes.addressof(part), len(part))])


def attempt(action, *args):
    try:
        return action(*args)
    except OSError as error:
        return errno.errorcode[error.errno]


def later(action, *args):
    thread = threading.Timer(SHORT, action, args)
    thread.start()
    return thread


def child(action):
    pid = os.fork()
    if pid == 0:
        os._exit(action() or 0)
    return pid


def waited(name, *args):
    start = time.monotonic()
    print(name, call(name, *args), "waits", time.monotonic() - start >= SHORT)


def interrupted(name, *args):
    signal.setitimer(signal.ITIMER_REAL, SHORT, SHORT)
    print(name, "interrupted", call(name, *args))
    signal.setitimer(signal.ITIMER_REAL, 0)


def clocks():
    first, second = words(), words()
    show("gettimeofday", first)
    show("clock_gettime", 0, second)
    print((first[0], first[1] * 1000) <= (second[0], second[1]), abs(call("time") - first[0]) < 60)
    # These go through the vDSO.
    library, before = ctypes.CDLL(None), time.time_ns() // 1000
    print(library.gettimeofday(first, None), before <= first[0] * 10**6 + first[1] <= time.time_ns() // 1000)
    print(library.time(second) == second[0], abs(second[0] - first[0]) < 60)
    show("clock_gettime", 99, first)
    show("clock_getres", 1, first)
    waited("nanosleep", words(0, NANOS))
    show("nanosleep", words(0, 10**9))
    for clock in (0, 1):
        end = time.clock_gettime_ns(clock) + NANOS
        print(call("clock_nanosleep", clock, 1, words(*divmod(end, 10**9))), time.clock_gettime_ns(clock) >= end)
    interrupted("nanosleep", words(100), first)
    print(40 < first[0] <= 100)
    print(call("alarm", 100), call("getitimer", 0, first), 40 < first[2] <= 100, 40 < call("alarm", 0) <= 100)
    timer = call("timerfd_create", 1)
    show("timerfd_settime", timer, 0, words(0, NANOS, 0, NANOS))
    time.sleep(3 * SHORT)
    print(struct.unpack("q", os.read(timer, 8))[0] >= 3, call("timerfd_gettime", timer, first), first[1])
    time.sleep(2 * SHORT)
    print(call("timerfd_settime", timer, 0, words()), select.select([timer], [], [], SHORT))
    show("close_range", timer, timer)


def futexes():
    shared = mmap.mmap(-1, 4096)
    word = ctypes.byref(ctypes.c_int.from_buffer(shared))
    show("futex", word, 0, 1)
    show("futex", word, 1, 1)
    waited("futex", word, 128, 0, words(0, NANOS))
    interrupted("futex", word, 128, 0)
    pid = child(lambda: call("futex", word, 9, 0, 0, 0, 2))
    time.sleep(SHORT)
    show("futex", word, 10, 1, 0, 0, 1)
    while call("futex", word, 10, 1, 0, 0, 3) == 0:
        time.sleep(SHORT)
    print(os.waitpid(pid, 0)[1])
    thread = ctypes.c_long()
    libc.pthread_create(ctypes.byref(thread), None, libc.usleep, MICROS)
    print("join", libc.pthread_join(thread, None))


def processes():
    print(subprocess.run(["sh", "-c", "sleep 0.02; exit 3"], check=False).returncode)
    show("execve", b"/missing", words(), words())
    pid = call("fork")
    if pid == 0:
        call("pause")
    show("wait4", pid, 0, os.WNOHANG)
    interrupted("wait4", pid)
    show("kill", pid, signal.SIGTERM)
    print(os.waitid(os.P_PID, pid, os.WEXITED).si_status)
    pid = child(lambda: later(time.sleep, 100).join())
    later(os.kill, pid, signal.SIGKILL)
    print(os.waitpid(pid, 0)[1], os.waitpid(child(lambda: os.kill(os.getpid(), signal.SIGKILL)), 0)[1])
    print(os.WTERMSIG(os.waitpid(child(lambda: ctypes.string_at(8)), 0)[1]))
    show("wait4", -1)


def signals():
    interrupted("pause")
    own = words(1 << (signal.SIGUSR1 - 1))
    signal.signal(signal.SIGUSR1, lambda *_: print("handler"))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    waited("rt_sigtimedwait", own, 0, words(0, NANOS), 8)
    later(os.kill, os.getpid(), signal.SIGUSR1)
    show("rt_sigtimedwait", own, 0, 0, 8)
    show("tkill", os.getpid(), signal.SIGUSR1)
    show("rt_sigsuspend", words(), 8)
    show("tgkill", os.getpid(), os.getpid(), signal.SIGUSR1)
    show("ppoll", 0, 0, 0, words(), 8)
    print(signal.pthread_sigmask(signal.SIG_BLOCK, []))
    events, file = select.epoll(), call("signalfd4", -1, own, 8)
    events.register(file, select.EPOLLIN)
    later(os.kill, os.getpid(), signal.SIGUSR1)
    print(len(events.poll()), os.read(file, 128)[0])
    # The end of a child is a signal that this process ignores.
    pid = child(lambda: time.sleep(SHORT / 2))
    waited("poll", 0, 0, 20)
    os.waitpid(pid, 0)


def pipes():
    reader, writer = os.pipe()
    events = select.epoll()
    events.register(reader, select.EPOLLIN)
    for name, args in [
        ("poll", lambda ms: (words(reader | 1 << 32), 1, ms)),
        ("ppoll", lambda ms: (words(reader | 1 << 32), 1, words(*divmod(ms * 10**6, 10**9)))),
        ("select", lambda ms: (reader + 1, words(1 << reader), 0, 0, words(0, ms * 1000))),
        ("pselect6", lambda ms: (reader + 1, words(1 << reader), 0, 0, words(*divmod(ms * 10**6, 10**9)))),
        ("epoll_wait", lambda ms: (events.fileno(), words(), 1, ms)),
        ("epoll_pwait", lambda ms: (events.fileno(), words(), 1, ms, words(), 8)),
    ]:
        waited(name, *args(20))
        interrupted(name, *args(100_000))
        thread = later(os.write, writer, b"x")
        print(call(name, *args(100_000)), os.read(reader, 9), thread.join())
    interrupted("read", reader, buffer(1), 1)
    signal.siginterrupt(signal.SIGALRM, False)
    threading.Timer(3 * SHORT, os.write, [writer, b"x"]).start()
    interrupted("read", reader, buffer(1), 1)
    signal.siginterrupt(signal.SIGALRM, True)
    parts = [os.urandom(100_000), b"", os.urandom(100_000)]
    pid = child(lambda: os.writev(writer, parts) != 200_000)
    os.close(writer)
    with os.fdopen(reader, "rb") as file:
        print(file.read() == b"".join(parts), os.waitpid(pid, 0)[1], os.get_blocking(reader))


def sockets():
    listener, client = socket.socket(), socket.socket()
    print(listener.getsockname(), attempt(client.getpeername))
    listener.bind(("127.0.0.1", 0))
    address = listener.getsockname()
    print(attempt(socket.socket().connect, address), attempt(socket.socket().bind, address))
    listener.listen()
    interrupted("accept", listener.fileno())
    thread = later(client.connect, address)
    server, peer = listener.accept()
    thread.join()
    print(peer == client.getsockname() == server.getpeername(), server.getsockname() == client.getpeername() == address)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    print(client.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY), client.getsockopt(1, socket.SO_DOMAIN))
    print(attempt(server.recv, 1, socket.MSG_DONTWAIT), client.sendmsg([b"a", b"b"]), server.recvmsg(1))
    print(server.recvfrom(1))
    data = os.urandom(500_000) * 20
    later(client.send, data)
    print(server.recv(len(data), socket.MSG_WAITALL) == data)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("qq", 0, 2 * MICROS))
    waited("recvfrom", client.fileno(), buffer(1), 1)
    later(client.shutdown, socket.SHUT_WR)
    print(server.recv(1))
    client.close()
    print(server.send(b"x"), time.sleep(SHORT), attempt(server.send, b"x"))
    one, other = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
    one.bind(("127.0.0.1", 0))
    later(other.sendto, b"x", one.getsockname())
    print(one.recvfrom(9) == (b"x", ("127.0.0.1", other.getsockname()[1])))


def files():
    os.chdir("db")
    show("mkdir", b"a", 0o700)
    folder = call("open", b"a", os.O_RDONLY)
    show("mkdirat", folder, b"b", 0o700)
    os.write(call("creat", b"a/one", 0o600), b"gone")
    file = call("openat", folder, b"one", os.O_RDWR | os.O_TRUNC)
    first, second = buffer(b"ab", 2), buffer(b"cde", 3)
    show("pwritev", file, vector(first, second), 2, 600)
    show("pwrite64", file, b"xyz", 3, 1)
    print(call("preadv", file, vector(second, first), 2, 600), first.raw, os.pread(file, 5, 0))
    print(call("readv", file, vector(first, second), 2), second.raw, os.write(file, b"here"))
    os.pwrite(os.open("a/one", os.O_WRONLY | os.O_APPEND | os.O_DSYNC), b"end", 0)
    show("truncate", b"a/one", 5000)
    show("ftruncate", file, 4000)
    show("fallocate", file, 0, 0, 8192)
    show("fallocate", file, 3, 601, 2)
    mapping = mmap.mmap(file, 0)
    mapping[7000:7003] = b"map"
    print(mapping.flush(), mapping[:].replace(b"\0", b""))
    for name in ("fsync", "fdatasync", "syncfs", "sync"):
        print(name, call(name, file), call(name, 999))
    show("link", b"a/one", b"two")
    show("linkat", folder, b"one", HERE, b"three")
    show("symlink", b"two", b"four")
    show("symlinkat", b"one", folder, b"five")
    show("rename", b"a", b"c")
    show("renameat", folder, b"five", HERE, b"six")
    show("renameat2", HERE, b"six", HERE, b"three", 2)
    show("rmdir", b"c")
    show("unlinkat", folder, b"b", 0x200)
    show("unlink", b"six")
    known, status = os.stat("two"), words()
    for name, what in [("stat", b"four"), ("lstat", b"four"), ("fstat", file)]:
        print(name, call(name, what, status), status[1] == known.st_ino, status[2], status[6])
    print(call("statx", HERE, b"two", 0, 0x7FF, status), status[4] == known.st_ino, status[14] == int(known.st_mtime))
    print(abs(known.st_mtime - time.time()) < 600)
    before = os.stat(".").st_mtime
    time.sleep(SHORT)
    print(os.utime("two"), os.stat("two").st_mtime > known.st_mtime, os.mkdir("d"), os.stat(".").st_mtime > before)
    print(os.utime("two", (0, 2**32)), os.stat("two").st_mtime)
    print(sorted((entry.name, entry.inode() == known.st_ino) for entry in os.scandir()))
    print(call("statfs", b".", status), status[3] > 0, call("fstatfs", file, status), call("statfs", b"none", status))
    print(call("dup2", file, 50), call("dup3", file, 51), call("close", 50), call("close", 50))


def locks():
    for lock in (fcntl.flock, fcntl.lockf):
        file = os.open("lock", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
        lock(file, fcntl.LOCK_EX)
        pid = child(lambda lock=lock: lock(os.open("lock", os.O_RDWR), fcntl.LOCK_EX) or os.stat("lock").st_size)
        time.sleep(SHORT)
        os.write(file, b"mine")
        lock(file, fcntl.LOCK_UN)
        print(os.WEXITSTATUS(os.waitpid(pid, 0)[1]))


def changes():
    file = os.open("changes", os.O_RDWR | os.O_CREAT, 0o600)
    os.write(file, b"x")
    for name, *args in [
        ("chmod", b"changes", 0o640),
        ("fchmod", file, 0o600),
        ("fchmodat", HERE, b"changes", 0o640),
        ("chown", b"changes", -1, -1),
        ("lchown", b"changes", -1, -1),
        ("fchown", file, -1, -1),
        ("fchownat", HERE, b"changes", -1, -1),
    ]:
        before = os.stat(file)
        time.sleep(SHORT)
        result, after = call(name, *args), os.stat(file)
        print(name, result, after.st_ctime > before.st_ctime, after.st_mtime == before.st_mtime)
    with mmap.mmap(file, 1) as mapping:
        mapping[0] = 1
        mapping.flush()
    print("mmap", os.stat(file).st_mtime > after.st_mtime)


def objects():
    status, memory = words(), call("shmget", 0, 4096, 0o600)
    print(call("shmdt", call("shmat", memory)), call("shmctl", memory, 2, status), call("shmctl", memory, 0))
    print([abs(moment - time.time()) < 60 for moment in status[7:10]])
    timer = call("timerfd_create", 1)
    print(call("timerfd_settime", timer, 0, words(0, 0, 0, NANOS)), call("dup2", timer, timer) == timer)
    print(os.read(timer, 8), call("waitid", os.P_PID, child(lambda: 0), 0, os.WEXITED))
    reader, writer = os.pipe()
    print(os.write(writer, b"abc"), call("ioctl", reader, 0x541B, status), status[0] & 0xFFFF)


def machine():
    status = words()
    print(call("getrandom", status, 16), status[0] != status[1], status[2], call("getrandom", 8, 8))
    print(len(set(os.read(os.open("/dev/urandom", os.O_RDONLY), 9000))))
    print(call("getcpu", status), status[0] & 0xFFFF in os.sched_getaffinity(0), call("sched_yield"))
    print(os.sched_setaffinity(0, os.sched_getaffinity(0)), os.setpriority(0, 0, os.getpriority(0, 0)))
    with open("/proc/meminfo") as memory, open("/proc/self/stat") as own:
        print(call("sysinfo", status), int(memory.read().split()[1]) > 0, status[4] >= status[5] > 0)
        print(int(own.read().split()[3]) == os.getppid())
    print(call("getrusage", 0, status), status[4] > 0, call("times", status) > 0)
    print(os.uname().sysname, os.uname().machine, call("uname", 8), call("getgroups", -1))
    print(call("setrlimit", 7, words(90, 80)), call("setrlimit", 7, words(70, 80)), call("getrlimit", 99, status))
    print(call("getrlimit", 7, status), status[:2], call("dup2", 0, 70), subprocess.getoutput("ulimit -n"))
    print(call("prlimit64", os.getpid(), 7, words(80, 80), status), status[:2], call("dup2", 0, 70))


signal.signal(signal.SIGALRM, lambda *_: None)
for part in (clocks, futexes, processes, signals, pipes, sockets, files, locks, changes, objects, machine):
    print("==", part.__name__, flush=True)
    part()
    for thread in threading.enumerate()[1:]:
        thread.join()
