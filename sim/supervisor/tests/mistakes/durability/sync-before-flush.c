// Syncs a file while its last bytes are still in the buffer of the C library. See the notes of fflush(3).
// Symptom: lost
#include "store.h"

static void work(void) {
    FILE *log = fdopen(create("log", 0), "w");
    if (!log) err(1, "fdopen");
    for (int number = 1; number <= COMMITS; number++) {
        if (fwrite(record(number), SIZE, 1, log) != 1) err(1, "fwrite");
        if (!wrong) MUST(fflush(log));
        MUST(fsync(fileno(log)));
        if (wrong) MUST(fflush(log));
        acknowledge(number);
    }
    MUST(fclose(log));
}

static void check(int acknowledged) { check_log(acknowledged); }
