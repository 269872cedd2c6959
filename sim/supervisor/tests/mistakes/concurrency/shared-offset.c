// Two threads seek and read with one descriptor, which has only one offset.
// Symptom: wrong-result
#include "race.h"

static int file;

static void reader(void) {
    char letter = 0;
    if (wrong) MUST(lseek(file, 1, SEEK_SET));
    MUST(wrong ? read(file, &letter, 1) : pread(file, &letter, 1, 1));
    expect(letter == 'b', WRONG_RESULT, "the read was at another offset");
}

static void work(void) {
    file = MUST(open("letters", O_RDWR | O_CREAT, 0600));
    MUST(dprintf(file, "abc"));
    in_threads(reader, reader);
}
