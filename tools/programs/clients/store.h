// What main.c needs of a library. Each function ends the process if it fails.
#pragma once

#include <stdbool.h>
#include <stddef.h>

void store_open(bool syncs);
void store_put(char *key, char *value);
void store_compact(void);
// Calls print_row for each key.
void store_dump(void);

// These two are in main.c.
void print_row(const char *key, size_t key_size, const char *value, size_t value_size);
void exit_on(const char *error);
