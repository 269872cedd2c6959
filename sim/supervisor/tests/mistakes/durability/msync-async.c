// Commits with MS_ASYNC, which does nothing on Linux. See the notes of msync(2).
// Symptom: lost
#include "store.h"
#include <sys/mman.h>

static void work(void) {
    int log = create("log", 0);
    MUST(fallocate(log, 0, 0, COMMITS * SIZE));
    MUST(fsync(log));
    char *map = (char *)MUST((long)mmap(NULL, COMMITS * SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, log, 0));
    for (int number = 1; number <= COMMITS; number++) {
        char *page = map + (number - 1) * SIZE;
        memcpy(page, record(number), SIZE);
        MUST(msync(page, SIZE, wrong ? MS_ASYNC : MS_SYNC));
        acknowledge(number);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
