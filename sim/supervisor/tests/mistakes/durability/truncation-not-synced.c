// Commits by truncating its undo journal, without a sync. The journal can come back, and undo the commit.
// Symptom: lost
#include "store.h"

static void work(void) {
    replace_file("value", 1);
    int value = create("value", 0);
    int journal = create("journal", 0);
    for (int number = 2; number <= COMMITS; number++) {
        store(journal, 0, number - 1);
        MUST(fsync(journal));
        store(value, 0, number);
        MUST(fsync(value));
        MUST(ftruncate(journal, 0));
        if (!wrong) MUST(fsync(journal));
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    int old = load("journal", 0);
    if (old > 0) replace_file("value", old);
    check_value(acknowledged);
}
