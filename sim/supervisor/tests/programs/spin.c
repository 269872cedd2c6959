// Waits for another thread without a call, in the way that its argument names.
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <x86intrin.h>

static atomic_int locked = 1, guard;

static void unlock(int signal) {
    (void)signal;
    locked = 0;
}

static void *unlock_later(void *result) {
    usleep(3000);
    while (atomic_exchange(&guard, 1)) {}
    locked = 0;
    guard = 0;
    return result;
}

int main(int count, char **arguments) {
    const char *way = arguments[count - 1];
    unsigned long laps = 0;
    pthread_t other;
    pthread_create(&other, 0, unlock_later, 0);
    if (!strcmp(way, "load")) {
        while (locked) {}
    } else if (!strcmp(way, "exchange")) {
        while (atomic_exchange(&locked, 1)) {}
    } else if (!strcmp(way, "guarded")) {
        // The other thread gets on only while this one is parked without the guard.
        for (int waits = 1; waits; guard = 0) {
            while (atomic_exchange(&guard, 1)) {}
            waits = locked;
        }
    } else if (!strcmp(way, "count")) {
        for (volatile long unused = 0; locked; unused++) {}
    } else if (!strcmp(way, "pause")) {
        for (; locked; laps++) _mm_pause();
    } else if (!strcmp(way, "rdtsc")) {
        while (locked) laps += __rdtsc();
    } else if (!strcmp(way, "signal")) {
        pthread_join(other, 0);
        locked = 1;
        signal(SIGALRM, unlock);
        alarm(5);
        while (locked) {}
    } else if (!strcmp(way, "bounded")) {
        // These loops end by themselves, so they must not be parked. Only the flags tell that of the second.
        while (locked && laps < 50000000) laps++;
        __asm__ volatile("mov $100000000, %%ecx; 1: dec %%ecx; jnz 1b" : : : "ecx");
    } else {
        for (;;) {}
    }
    printf("%lu laps\n", laps);
}
