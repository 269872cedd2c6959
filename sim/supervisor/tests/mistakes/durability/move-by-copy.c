// Moves a record to an archive with copy_file_range, and frees its old place before the copy is synced.
// Symptom: lost
#include "store.h"

static void work(void) {
    int log = create("log", 0);
    int archive = create("archive", 0);
    for (int number = 1; number <= COMMITS; number++) {
        append(log, number);
        MUST(fsync(log));
        acknowledge(number);
        if (copy_file_range(log, NULL, archive, NULL, SIZE, 0) != SIZE) errx(1, "the copy has failed");
        if (!wrong) MUST(fsync(archive));
        MUST(fallocate(log, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (number - 1) * SIZE, SIZE));
        if (wrong) MUST(fsync(archive));
    }
}

static void check(int acknowledged) {
    for (int slot = 0; slot < acknowledged; slot++)
        expect(load("log", slot) == slot + 1 || load("archive", slot) == slot + 1, LOST, "a record is in neither file");
}
