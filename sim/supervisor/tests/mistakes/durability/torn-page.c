// Overwrites the only copy of a page, as if a synchronous write were atomic. The twin alternates between two copies.
// Symptom: corrupt
#include "store.h"

static void work(void) {
    int file = create("pages", O_SYNC);
    for (int number = 1; number <= COMMITS; number++) {
        store(file, wrong ? 0 : number % 2, number);
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    int first = load("pages", 0);
    int second = load("pages", 1);
    expect(first > 0 || second > 0 || acknowledged == 0, CORRUPT, "no copy of the page is whole");
    expect(first >= acknowledged || second >= acknowledged, LOST, "the page is old");
}
