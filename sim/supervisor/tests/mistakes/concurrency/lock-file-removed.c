// Removes its lock file when it is done. A waiter then locks the removed file, and a newcomer locks a new one.
// Symptom: wrong-result
#include "race.h"
#include <sys/file.h>

static void update(void) {
    int lock = MUST(creat("lock", 0600));
    MUST(flock(lock, LOCK_EX));
    critical_section();
    if (wrong) unlink("lock");
    close(lock);
}

static void work(void) {
    for (int process = 0; process < 3; process++) start_process(update);
    join_processes();
}
