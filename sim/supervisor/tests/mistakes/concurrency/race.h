// The frame of a program for `sim exec`. It works in the current directory, and exits with 0 unless it meets its race.
#pragma once
#include "../mistake.h"

// Each program defines this.
static void work(void);

// Prints a line, as a server does for its log.
static inline void note(const char *line) { dprintf(STDOUT_FILENO, "%s\n", line); }

// Work that needs a lock: it fails if two processes do it at once.
static inline void critical_section(void) {
    expect(mkdir("busy", 0700) == 0, WRONG_RESULT, "two processes hold the lock");
    MUST(rmdir("busy"));
}

int main(int count, char **arguments) {
    choose_twin(count, arguments);
    work();
}
