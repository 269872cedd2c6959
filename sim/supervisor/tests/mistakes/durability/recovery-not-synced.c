// Its recovery removes the redo journal before the repaired page is synced. Only a second power loss shows that.
// Symptom: lost or corrupt
#include "store.h"

static void work(void) {
    replace_file("value", 1);
    int value = create("value", 0);
    int journal = create("journal", 0);
    for (int number = 2; number <= COMMITS; number++) {
        store(journal, 0, number);
        MUST(fsync(journal));
        acknowledge(number);
        store(value, 0, number);
        MUST(fsync(value));
    }
}

static void check(int acknowledged) {
    int number = load("journal", 0);
    if (number > 0) {
        int value = MUST(open("value", O_WRONLY));
        store(value, 0, number);
        if (!wrong) MUST(fsync(value));
        MUST(unlink("journal"));
        if (wrong) MUST(fsync(value));
    }
    check_value(acknowledged);
}
