// Forks while another thread may hold the logger's mutex. In the child, nobody unlocks it: see fork(2).
// Symptom: hang
#include "race.h"

static pthread_mutex_t logger = PTHREAD_MUTEX_INITIALIZER;

static void lock(void) { pthread_mutex_lock(&logger); }

static void unlock(void) { pthread_mutex_unlock(&logger); }

static void report(void) {
    lock();
    MUST(write(STDOUT_FILENO, "ok\n", 3));
    unlock();
}

static void report_from_child(void) {
    start_process(report);
    join_processes();
}

static void work(void) {
    if (!wrong) pthread_atfork(lock, unlock, unlock);
    in_threads(report, report_from_child);
}
