// Syncs a new file and its new directory, but not the parent, which holds the name of that directory. See fsync(2).
// Symptom: lost
// Options: --names strict
#include "store.h"

static void work(void) {
    for (int number = 1; number <= COMMITS; number++) {
        MUST(mkdir(numbered("table", number, ""), 0700));
        write_file(numbered("table", number, "/rows"), number);
        sync_path(numbered("table", number, "/rows"));
        sync_path(numbered("table", number, ""));
        if (!wrong) sync_path(".");
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    for (int number = 1; number <= acknowledged; number++)
        expect(load(numbered("table", number, "/rows"), 0) == number, LOST, "a table is missing");
}
