// Writes a page and then the header that points to it, with one sync for both. Writes reach the disk in any order.
// Symptom: corrupt
#include "store.h"

static void work(void) {
    int file = create("tree", 0);
    for (int number = 1; number <= COMMITS; number++) {
        store(file, number, number);
        if (!wrong) MUST(fdatasync(file));
        write_at(file, &number, sizeof number, 0);
        MUST(fdatasync(file));
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    int root = 0;
    if (exists("tree")) MUST(read(MUST(open("tree", O_RDONLY)), &root, sizeof root));
    expect(root >= acknowledged, LOST, "the header is old");
    expect(load("tree", root) == root, CORRUPT, "the header points to a damaged page");
}
