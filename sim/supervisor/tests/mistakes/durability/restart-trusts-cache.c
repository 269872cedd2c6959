// A worker dies between a write and its sync. Its successor gets the request again, finds the record, and acknowledges
// it. But it has read the record from the page cache.
// Symptom: lost
#include "store.h"

static int request;

static void dying_worker(void) { append(MUST(open("log", O_WRONLY)), request); }

static void work(void) {
    int log = create("log", 0);
    for (request = 1; request <= COMMITS; request++) {
        if (request % 6 == 0) {
            start_process(dying_worker);
            join_processes();
        }
        bool is_new = load("log", request - 1) != request;
        if (is_new) append(log, request);
        if (is_new || !wrong) MUST(fsync(log));
        acknowledge(request);
    }
}

static void check(int acknowledged) { check_log(acknowledged); }
