// Increments a counter by an atomic load and an atomic store. No system call lies between the two.
// Symptom: wrong-result
#include "race.h"

enum { REQUESTS = 20 };
static _Atomic int served;

static void serve(void) {
    for (int request = 0; request < REQUESTS; request++) {
        MUST(write(STDOUT_FILENO, "ok\n", 3));
        if (wrong) served = served + 1;
        else served++;
    }
}

static void work(void) {
    in_threads(serve, serve);
    expect(served == 2 * REQUESTS, WRONG_RESULT, "a request was not counted");
}
