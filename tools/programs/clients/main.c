// The client of all libraries. The script `workload` describes its input and output.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store.h"

void print_row(const char *key, size_t key_size, const char *value, size_t value_size) {
    fwrite(key, 1, key_size, stdout);
    putchar(' ');
    fwrite(value, 1, value_size, stdout);
    putchar('\n');
}

void exit_on(const char *error) {
    if (error) {
        fprintf(stderr, "%s\n", error);
        _Exit(1);
    }
}

static void obey_commands(void) {
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        char *rest = NULL;
        if (strcmp(strtok_r(line, " \n", &rest), "compact") == 0) {
            store_compact();
        } else {
            char *key = strtok_r(NULL, " ", &rest);
            store_put(key, strtok_r(NULL, "\n", &rest));
            puts(key);
            fflush(stdout);
        }
    }
    free(line);
}

int main(int count, char **arguments) {
    exit_on(count == 3 ? NULL : "usage: client write|dump on|off");
    store_open(strcmp(arguments[2], "on") == 0);
    if (strcmp(arguments[1], "write") == 0) {
        obey_commands();
    } else {
        store_dump();
    }
    // The store is still open, so static destructors would race with its threads.
    _Exit(fflush(stdout) != 0);
}
