// Takes O_DIRECT for durable. It bypasses the page cache, but not the cache of the drive. See open(2).
// Symptom: lost
#include "store.h"

static void work(void) {
    int log = create("log", wrong ? O_DIRECT : O_DIRECT | O_DSYNC);
    MUST(fallocate(log, 0, 0, COMMITS * SIZE));
    MUST(fsync(log));
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
