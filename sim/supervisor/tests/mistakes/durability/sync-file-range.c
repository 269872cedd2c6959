// Uses sync_file_range as a faster sync. It saves no metadata: see the warning in sync_file_range(2).
// Symptom: lost
#include "store.h"

static void work(void) {
    int log = create("log", 0);
    int flags = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        MUST(wrong ? sync_file_range(log, 0, 0, flags) : fdatasync(log));
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
