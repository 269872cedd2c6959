"""Makes the rarer calls that touch files, and prints what it sees. The real kernel must lead to the same lines."""

import ctypes
import errno
import json
import mmap
import os
import socket
import stat
import sys
import threading

NUMBERS: dict[str, int] = json.loads(sys.argv[1])
libc = ctypes.CDLL(None, use_errno=True)
libc.syscall.restype = ctypes.c_long
HERE, PAGE = -100, 4096
memory = mmap.mmap(-1, 2 * PAGE)
ALIGNED = ctypes.addressof(ctypes.c_char.from_buffer(memory))


def call(name: str, *args: object) -> int:
    padded = [ctypes.c_long(arg) if isinstance(arg, int) else arg for arg in args + (0,) * (6 - len(args))]
    result: int = libc.syscall(ctypes.c_long(NUMBERS[name]), *padded)
    return -ctypes.get_errno() if result == -1 else result


def show(name: str, *args: object) -> None:
    result = call(name, *args)
    print(name, errno.errorcode.get(-result, result))


def words(*values: int) -> ctypes.Array[ctypes.c_long]:
    return (ctypes.c_long * 40)(*values)


def create(name: str, data: bytes = b"", flags: int = 0) -> int:
    file = os.open(name, os.O_RDWR | os.O_CREAT | flags)
    os.pwrite(file, data, 0)
    return file


def options() -> None:
    file = create("options", b"0123456789")
    for offset, flags in [(-1, 0), (4, os.RWF_DSYNC), (0, os.RWF_APPEND), (-1, os.RWF_APPEND | os.RWF_SYNC)]:
        print(os.pwritev(file, [b"a", b"b"], offset, flags), os.lseek(file, 0, os.SEEK_CUR), os.pread(file, 99, 0))
    show("preadv2", file, words(ALIGNED, 99), 1, 3)
    show("pwritev2", file, words(ALIGNED, 1), 1, 0, 0, 1 << 30)
    show("pwrite64", file, b"x", 1, -5)
    show("write", os.open("options", os.O_RDONLY), b"x", 1)
    for flags in (2, 7, 8):
        show("sync_file_range", file, 0, 0, flags)


def names() -> None:
    file = os.open(".", os.O_RDWR | os.O_TMPFILE)
    os.write(file, b"before its name")
    show("linkat", HERE, b"/proc/self/fd/%d" % file, HERE, b"named", 0x400)
    show("mknod", b"node", stat.S_IFREG | 0o600)
    show("mknodat", HERE, b"other", stat.S_IFREG | 0o600)
    show("renameat2", HERE, b"node", HERE, b"named", 1)
    os.symlink("target", "dangling")
    os.write(call("openat2", HERE, b"dangling", words(os.O_RDWR | os.O_CREAT, 0o600), 24), b"through the link")
    show("mkdir", b"/proc/self/cwd/folder", 0o700)
    for name, args in [
        ("utime", (b"folder", words(1, 2))),
        ("utimes", (b"folder", words(1, 0, 3, 0))),
        ("futimesat", (HERE, b"folder", words(1, 0, 4, 0))),
        ("utimensat", (HERE, b"folder", words(1, 0, 5, 6))),
        ("utimensat", (HERE, b"folder", words(1, 0, 7, (1 << 30) - 2))),
    ]:
        print(name, call(name, *args), os.stat("folder").st_mtime_ns)
    for prefix, owner in [("", b"."), ("l", b"folder"), ("f", file)]:
        show(prefix + "setxattr", owner, b"user.kept", b"yes", 3)
        show(prefix + "setxattr", owner, b"user.gone", b"", 0)
        show(prefix + "removexattr", owner, b"user.gone")
    print(os.getxattr("named", "user.kept"), sorted(os.listdir()))


def mappings() -> None:
    file, far = create("sparse"), 1 << 35
    os.ftruncate(file, 2 * far)
    address = call("mmap", 0, 2 * far, mmap.PROT_READ, mmap.MAP_SHARED, file) + far
    show("mprotect", address, 2 * PAGE, mmap.PROT_READ | mmap.PROT_WRITE)
    ctypes.memset(address, 1, 2 * PAGE)
    resident = words()
    print(call("mincore", address, PAGE + 1, resident), resident[0], call("mincore", 1, 1, resident))
    print(call("msync", address, 1, 4), call("msync", address + 1, 1, 4))
    print(call("fallocate", file, 3, 0, far + 2), os.pread(file, 4, far))


def copies() -> None:
    data = bytes(range(250)) * 4000
    source, target, offset = create("source", data), create("copy", flags=os.O_DSYNC), words(5)
    print(call("sendfile", target, source, offset, 3), offset[0], os.sendfile(target, source, None, 2))
    print(os.copy_file_range(source, target, 99, len(data) - 2, 8), os.copy_file_range(source, target, 1))
    reader, writer = os.pipe()
    show("copy_file_range", reader, 0, target, 0, 1)
    show("splice", source, 0, target, 0, 1)
    show("splice", reader, 0, target, 0, 1, os.SPLICE_F_NONBLOCK)
    threading.Timer(0.02, os.splice, [source, writer, 4]).start()
    print(os.splice(reader, target, 99, None, 12), os.pread(target, 99, 0))
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as client:
        server = listener.accept()[0]
        thread = threading.Thread(target=os.sendfile, args=[client.fileno(), source, 0, 1 << 30])
        thread.start()
        print(server.recv(len(data), socket.MSG_WAITALL) == data)
        thread.join()
        server.send(b"echo")
        print(os.splice(client.fileno(), writer, 99), os.splice(reader, client.fileno(), 99), server.recv(99))


def asynchronous() -> None:
    context, events, counter = words(), words(), os.eventfd(0)
    for count in (0, 8, 8):
        show("io_setup", count, context)
    memory[:4], vector = b"data", words(ALIGNED + PAGE, PAGE)
    for flags in (0, os.O_DIRECT, os.O_DIRECT | os.O_DSYNC):
        file = create(f"aio{flags}", flags=flags)
        for command, *args in [(1, ALIGNED, PAGE, PAGE), (3, 0, 0, 0), (7, ctypes.addressof(vector), 1, PAGE)]:
            request = words(42, 0, command | file << 32, *args, 0, 1 | counter << 32)
            show("io_submit", context[0], 2, words(ctypes.addressof(request), 8))
            print(call("io_getevents", context[0], 1, 8, events), events[0], events[2], os.eventfd_read(counter))
        print(memory[PAGE : PAGE + 4], os.fstat(file).st_size)
    show("io_cancel", context[0], request, events)
    show("io_pgetevents", context[0], 1, 1, events, words(0, 1000))
    show("io_getevents", context[0], 2, 1, events)
    show("io_destroy", context[0])
    show("io_destroy", context[0])


def device() -> None:
    """These results are those of ext4. Other file systems differ, so the test has its own copy of them."""
    file = create("direct", flags=os.O_DIRECT)
    attempts = [(ALIGNED, PAGE, 0), (ALIGNED + 1, PAGE, 0), (ALIGNED, 100, 0), (ALIGNED, PAGE, 100)]
    print([call(name, file, *args) for name in ("pwrite64", "pread64") for args in attempts])
    file = create("zeroed", b"abcd")
    print(call("fallocate", file, 16, 3, 2), call("fallocate", file, 17, 2, 99), os.pread(file, 99, 0).hex())


os.chdir("db")
for part in [device] if sys.argv[2:] == ["device"] else [options, names, mappings, copies, asynchronous]:
    print("==", part.__name__, flush=True)
    part()
