// Keeps uncommitted changes in a shared map, as if only msync wrote them. The kernel may write a dirty page at any time.
// Symptom: corrupt
#include "store.h"
#include <sys/mman.h>

enum { UNCOMMITTED = 999 };

static void work(void) {
    int log = create("log", 0);
    MUST(fallocate(log, 0, 0, COMMITS * SIZE));
    MUST(fsync(log));
    int sharing = wrong ? MAP_SHARED : MAP_PRIVATE;
    char *map = (char *)MUST((long)mmap(NULL, COMMITS * SIZE, PROT_READ | PROT_WRITE, sharing, log, 0));
    for (int number = 1; number <= COMMITS; number++) {
        char *page = map + (number - 1) * SIZE;
        memcpy(page, record(UNCOMMITTED), SIZE);
        usleep(10000); // Waits for the next statement of the transaction.
        memcpy(page, record(number), SIZE);
        if (!wrong) write_at(log, page, SIZE, page - map);
        MUST(wrong ? msync(page, SIZE, MS_SYNC) : fdatasync(log));
        acknowledge(number);
    }
}

static void check(int acknowledged) {
    check_log(acknowledged);
    expect(load("log", acknowledged) != UNCOMMITTED, CORRUPT, "an uncommitted record is visible");
}
