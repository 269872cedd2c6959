// Reaps one child for each SIGCHLD. Two pending signals of one kind become one: see signal(7).
// Symptom: hang
#include "race.h"

static void job(void) { note("done"); }

static void work(void) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    start_process(job);
    start_process(job);
    for (int running = 2; running > 0;) {
        MUST(sigwaitinfo(&signals, NULL));
        while (waitpid(-1, NULL, WNOHANG) > 0) {
            running--;
            if (wrong) break;
        }
    }
}
