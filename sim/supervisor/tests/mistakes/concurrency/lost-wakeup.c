// Changes a condition without its mutex. The signal can come after the waiter's test, and before its wait.
// Symptom: hang
#include "race.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static _Atomic bool is_stopped;

static void worker(void) {
    pthread_mutex_lock(&mutex);
    while (!is_stopped) {
        note("idle");
        pthread_cond_wait(&changed, &mutex);
    }
    pthread_mutex_unlock(&mutex);
}

static void stop(void) {
    if (!wrong) pthread_mutex_lock(&mutex);
    is_stopped = true;
    pthread_cond_signal(&changed);
    if (!wrong) pthread_mutex_unlock(&mutex);
}

static void work(void) { in_threads(worker, stop); }
