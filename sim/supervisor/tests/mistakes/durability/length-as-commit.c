// Recovers as many records as the length of the log has room for. The length can reach the disk before the bytes.
// Symptom: corrupt
#include "store.h"

static void work(void) {
    int log = create("log", O_APPEND);
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        MUST(fdatasync(log));
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    struct stat status;
    int count = stat("log", &status) == 0 ? status.st_size / SIZE : 0;
    if (!wrong && count > 0 && load("log", count - 1) == 0) count--;
    expect(count >= acknowledged, LOST, "the log is too short");
    for (int slot = 0; slot < count; slot++) expect(load("log", slot) == slot + 1, CORRUPT, "a record is damaged");
}
