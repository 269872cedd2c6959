// Opens and closes a file that it has locked. That releases all its record locks on the file: see fcntl(2).
// Symptom: wrong-result
#include "race.h"

static void update(void) {
    int file = MUST(open("database", O_RDWR | O_CREAT, 0600));
    struct flock lock = {.l_type = F_WRLCK};
    MUST(fcntl(file, wrong ? F_SETLKW : F_OFD_SETLKW, &lock));
    close(MUST(open("database", O_RDONLY))); // As a backup would.
    critical_section();
}

static void work(void) {
    start_process(update);
    start_process(update);
    join_processes();
}
