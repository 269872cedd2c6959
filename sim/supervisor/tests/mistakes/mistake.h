// What all programs of the suite share: the switch between a mistake and its correct twin, and the ways to fail.
#pragma once
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

// Exit codes. A failed call exits with 1, so it never counts as a symptom.
enum symptom { LOST = 10, CORRUPT = 11, WRONG_RESULT = 12 };

// Whether this run makes the mistake.
static bool wrong;

static inline void choose_twin(int count, char *const *arguments) {
    const char *twin = count > 1 ? arguments[1] : "";
    wrong = strcmp(twin, "wrong") == 0;
    if (!wrong && strcmp(twin, "right") != 0) errx(2, "the first argument must be `wrong` or `right`");
}

// Returns the result of a call, or ends the program if the call has failed.
#define MUST(call) succeeded(call, #call)
static inline long succeeded(long result, const char *call) {
    if (result < 0) err(1, "%s", call);
    return result;
}

static inline void expect(bool holds, enum symptom symptom, const char *complaint) {
    if (!holds) errx(symptom, "%s", complaint);
}

typedef void task(void);

static inline void *run_task(void *function) {
    ((task *)function)();
    return NULL;
}

static inline pthread_t start_thread(task *function) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_task, function) != 0) errx(1, "no thread could be started");
    return thread;
}

static inline void in_threads(task *first, task *second) {
    pthread_t threads[2];
    threads[0] = start_thread(first);
    threads[1] = start_thread(second);
    pthread_join(threads[0], NULL);
    pthread_join(threads[1], NULL);
}

static inline void start_process(task *function) {
    if (MUST(fork()) > 0) return;
    function();
    _exit(0);
}

// Waits for all children, and fails like the first one that fails.
static inline void join_processes(void) {
    for (int status = 0; wait(&status) > 0;)
        if (status != 0) exit(WIFEXITED(status) ? WEXITSTATUS(status) : 1);
}
