// Takes a successful close for a sync. See the notes of close(2).
// Symptom: lost
#include "store.h"

static void work(void) {
    close(create("log", 0));
    for (int number = 1; number <= COMMITS; number++) {
        int log = MUST(open("log", O_WRONLY));
        append(log, number);
        if (!wrong) MUST(fsync(log));
        MUST(close(log));
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
