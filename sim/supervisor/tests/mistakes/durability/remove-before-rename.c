// Removes the old file to make room for the new one, as code for Windows often does. For a moment there is none.
// Symptom: lost
#include "store.h"

static void work(void) {
    for (int number = 1; number <= COMMITS; number++) {
        write_file("new", number);
        sync_path("new");
        if (wrong && exists("value")) MUST(unlink("value"));
        MUST(rename("new", "value"));
        sync_path(".");
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_value(acknowledged); }
