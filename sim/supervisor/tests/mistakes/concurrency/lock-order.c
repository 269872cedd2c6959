// Two transfers lock the same two accounts in opposite orders.
// Symptom: hang
#include "race.h"

static pthread_mutex_t accounts[] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};

static void transfer(int from, int to) {
    bool source_is_first = wrong || from < to;
    pthread_mutex_lock(&accounts[source_is_first ? from : to]);
    note("a transfer begins");
    pthread_mutex_lock(&accounts[source_is_first ? to : from]);
    pthread_mutex_unlock(&accounts[from]);
    pthread_mutex_unlock(&accounts[to]);
}

static void pay(void) { transfer(0, 1); }

static void refund(void) { transfer(1, 0); }

static void work(void) { in_threads(pay, refund); }
