// Does not test its condition again after a wait. Another consumer can take the job before the woken one runs.
// Symptom: wrong-result
#include "race.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t filled = PTHREAD_COND_INITIALIZER;
static int jobs;

static void consumer(void) {
    pthread_mutex_lock(&mutex);
    while (jobs == 0) {
        pthread_cond_wait(&filled, &mutex);
        if (wrong) break;
    }
    expect(jobs > 0, WRONG_RESULT, "a job was taken from the empty queue");
    jobs--;
    pthread_mutex_unlock(&mutex);
}

static void consumers(void) { in_threads(consumer, consumer); }

static void producer(void) {
    for (int job = 0; job < 2; job++) {
        note("a new job");
        pthread_mutex_lock(&mutex);
        jobs++;
        pthread_cond_signal(&filled);
        pthread_mutex_unlock(&mutex);
    }
}

static void work(void) { in_threads(consumers, producer); }
