// LevelDB and RocksDB have the same interface for C, apart from the prefix that the macro API adds.
#include <string.h>

#include "store.h"

static API(t) *database;
static API(writeoptions_t) *write_options;
static char *error;

void store_open(bool syncs) {
    API(options_t) *options = API(options_create)();
    API(options_set_create_if_missing)(options, true);
    API(options_set_write_buffer_size)(options, 64 << 10);
    database = API(open)(options, "db", &error);
    exit_on(error);
    write_options = API(writeoptions_create)();
    API(writeoptions_set_sync)(write_options, syncs);
}

void store_put(char *key, char *value) {
    API(put)(database, write_options, key, strlen(key), value, strlen(value), &error);
    exit_on(error);
}

void store_compact(void) {
    API(compact_range)(database, NULL, 0, NULL, 0);
}

void store_dump(void) {
    API(iterator_t) *rows = API(create_iterator)(database, API(readoptions_create)());
    for (API(iter_seek_to_first)(rows); API(iter_valid)(rows); API(iter_next)(rows)) {
        size_t key_size, value_size;
        const char *key = API(iter_key)(rows, &key_size);
        const char *value = API(iter_value)(rows, &value_size);
        print_row(key, key_size, value, value_size);
    }
    API(iter_get_error)(rows, &error);
    exit_on(error);
}
