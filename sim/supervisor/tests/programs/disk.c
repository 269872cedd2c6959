// Overwrites two pages with 1, 2, 3 and so on, in the way that the first argument names, and prints each number that it takes for
// durable. With a second argument, it checks the file.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

enum { PAGE = 4096, SIZE = 2 * PAGE, LOST = 10, CORRUPT = 11 };

static _Alignas(PAGE) char bytes[SIZE];
static const char *way;

static int has(const char *word) { return strstr(way, word) != NULL; }

static long must(long result) {
    if (result == -1) exit(1);
    return result;
}

static void write_asynchronously(int file) {
    aio_context_t context = 0;
    struct iocb request = {.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = file, .aio_buf = (long)bytes, .aio_nbytes = SIZE};
    struct iocb *requests[] = {&request};
    struct io_event event = {0};
    must(fcntl(file, F_SETFL, O_DIRECT));
    must(syscall(SYS_io_setup, 1L, &context));
    must(syscall(SYS_io_submit, context, 1L, requests));
    if (has("early")) must(fsync(file));
    must(syscall(SYS_io_getevents, context, 1L, 1L, &event, NULL));
    if (event.res != SIZE) exit(1);
    if (!has("early")) must(fsync(file));
}

static void work(int file) {
    for (int number = 1; number < 9; number++) {
        memset(bytes, number, SIZE);
        if (has("aio")) {
            write_asynchronously(file);
        } else if (has("map")) {
            must(ftruncate(file, 1L << 40));
            char *map = (char *)must((long)mmap(NULL, SIZE, PROT_READ, MAP_SHARED, file, 0));
            must(mprotect(map, SIZE, PROT_READ | PROT_WRITE));
            memcpy(map, bytes, SIZE);
            must(msync(map, has("half") ? PAGE : SIZE, MS_SYNC));
        } else {
            if (pwrite(file, bytes, SIZE, 0) != SIZE) exit(1);
            if (has("attribute")) must(fsetxattr(file, "user.number", bytes, 1, 0));
            if (has("fsync")) must(fsync(file));
        }
        dprintf(STDOUT_FILENO, "%d\n", number);
    }
}

static int check(int file) {
    int last = 0;
    while (scanf("%d", &last) == 1) {}
    // This recovery takes a file that it cannot read for garbage.
    if (read(file, bytes, SIZE) != SIZE && has("discards")) must(ftruncate(file, 0));
    if (has("attribute") && fgetxattr(file, "user.number", bytes, 1) != 1) bytes[0] = 0;
    if (bytes[0] < last || bytes[SIZE - 1] < last) return LOST;
    return has("atomic") && memcmp(bytes, bytes + 1, SIZE - 1) ? CORRUPT : 0;
}

int main(int count, char **arguments) {
    way = arguments[1];
    int file = must(open("db/file", O_RDWR | O_CREAT | (has("dsync") ? O_DSYNC : 0), 0600));
    if (count > 2) return check(file);
    work(file);
    return 0;
}
