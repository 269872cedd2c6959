// Syncs a new file only after it has replaced the old one. The name can reach the disk before the content.
// Symptom: corrupt
#include "store.h"

static void work(void) {
    for (int number = 1; number <= COMMITS; number++) {
        write_file("new", number);
        if (!wrong) sync_path("new");
        MUST(rename("new", "value"));
        if (wrong) sync_path("value");
        sync_path(".");
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_value(acknowledged); }
