// Closes a descriptor twice. In between, another thread can get the same number. See the notes of close(2).
// Symptom: wrong-result
#include "race.h"

static void clean_up(void) {
    int file = MUST(creat("scratch", 0600));
    close(file);
    // cppcheck-suppress doubleFree
    if (wrong) close(file);
}

static void save(void) {
    int file = MUST(creat("result", 0600));
    expect(write(file, "1", 1) == 1, WRONG_RESULT, "another thread has closed the file");
    close(file);
}

static void work(void) { in_threads(clean_up, save); }
