// Tests a flag, and then waits for the signal that sets it. The signal can come in between: see pselect in select(2).
// Symptom: hang
#include "race.h"

static volatile sig_atomic_t received;

static void handle(int number) { received = number; }

static void stop_parent(void) { MUST(kill(getppid(), SIGUSR1)); }

static void work(void) {
    sigset_t all, none;
    sigfillset(&all);
    sigemptyset(&none);
    signal(SIGUSR1, handle);
    if (!wrong) sigprocmask(SIG_BLOCK, &all, NULL);
    start_process(stop_parent);
    while (!received) {
        if (wrong) pause();
        else sigsuspend(&none);
    }
    join_processes();
}
