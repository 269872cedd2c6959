// Takes a rename for durable because it is atomic. The directory needs a sync too: see fsync(2).
// Symptom: lost
#include "store.h"

static void work(void) {
    for (int number = 1; number <= COMMITS; number++) {
        write_file("new", number);
        sync_path("new");
        MUST(rename("new", "value"));
        if (!wrong) sync_path(".");
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_value(acknowledged); }
