// Repeats a failed sync, as PostgreSQL did before "fsyncgate". Linux has marked the pages as clean, so the second sync
// succeeds without writing them.
// Symptom: lost
// Options: --faults disk
#include "store.h"

static void work(void) {
    int log = create("log", 0);
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        while (fsync(log) < 0)
            if (!wrong) err(1, "fsync");
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
