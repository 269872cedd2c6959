// Rewrites its log with the loop `while (read(...) > 0)`, which takes an error for the end of the file.
// Symptom: lost
// Options: --faults disk
#include "store.h"

static int rewrite(int log) {
    int copy = create("new", 0);
    char bytes[SIZE];
    long size;
    for (long offset = 0; (size = pread(log, bytes, SIZE, offset)) > 0; offset += size) write_at(copy, bytes, size, offset);
    if (!wrong && size < 0) err(1, "read");
    MUST(fsync(copy));
    MUST(rename("new", "log"));
    sync_path(".");
    close(log);
    return copy;
}

static void work(void) {
    int log = create("log", 0);
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        MUST(fsync(log));
        acknowledge(number);
        if (number % 6 == 0) log = rewrite(log);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
