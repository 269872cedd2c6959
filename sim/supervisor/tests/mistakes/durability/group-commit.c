// Acknowledges all that is written when a sync ends. The sync covers only what was written when it began.
// Symptom: lost
#include "store.h"

static int log_file;
static _Atomic int written;

static void writer(void) {
    for (int number = 1; number <= COMMITS; number++) {
        append(log_file, number);
        written = number;
        usleep(300);
    }
}

static void syncer(void) {
    for (int durable = 0; durable < COMMITS; usleep(1000)) {
        int written_before = written;
        if (written_before == durable) continue;
        MUST(fdatasync(log_file));
        durable = wrong ? written : written_before;
        acknowledge(durable);
    }
}

static void work(void) {
    log_file = create("log", 0);
    in_threads(writer, syncer);
}

static void check(int acknowledged) { check_log(acknowledged); }
