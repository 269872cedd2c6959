// Creates a segment, renames a manifest that points to it, and syncs the directory once for both. The second name can
// survive without the first.
// Symptom: corrupt
// Options: --names strict
#include "store.h"

static void work(void) {
    for (int number = 1; number <= COMMITS; number++) {
        write_file(numbered("segment", number, ""), number);
        sync_path(numbered("segment", number, ""));
        if (!wrong) sync_path(".");
        replace_file("manifest", number);
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    int number = load("manifest", 0);
    expect(number >= acknowledged, LOST, "the manifest is old");
    expect(load(numbered("segment", number, ""), 0) == number, CORRUPT, "the manifest names a missing segment");
}
