// Takes each write without an error for complete. On a nearly full disk, it stores fewer bytes: see write(2).
// Symptom: lost
// Options: --faults disk
#include "store.h"

static void work(void) {
    int log = create("log", 0);
    char batch[2 * SIZE];
    for (int number = 2; number <= COMMITS; number += 2) {
        memcpy(batch, record(number - 1), SIZE);
        memcpy(batch + SIZE, record(number), SIZE);
        size_t written = MUST(write(log, batch, sizeof batch));
        if (!wrong && written < sizeof batch) errx(1, "the disk is full");
        MUST(fsync(log));
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
