// Expects a write with RWF_DSYNC to save the earlier writes of its batch too. It saves only itself: see pwritev2(2).
// Symptom: lost
#include "store.h"
#include <sys/uio.h>

static void append_with(int log, int number, int flags) {
    struct iovec bytes = {(void *)record(number), SIZE};
    if (pwritev2(log, &bytes, 1, (number - 1) * SIZE, flags) != SIZE) errx(1, "the write has failed");
}

static void work(void) {
    int log = create("log", 0);
    for (int number = 2; number <= COMMITS; number += 2) {
        append_with(log, number - 1, wrong ? 0 : RWF_DSYNC);
        append_with(log, number, RWF_DSYNC);
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
