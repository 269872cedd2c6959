// Sets O_SYNC on an open file. Linux reports success, and ignores the flag. See F_SETFL in fcntl(2).
// Symptom: lost
#include "store.h"

static void work(void) {
    int log = create("log", wrong ? 0 : O_SYNC);
    if (wrong) MUST(fcntl(log, F_SETFL, O_SYNC));
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
