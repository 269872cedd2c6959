// LMDB with a writable map of 100 MiB, so that its file is sparse, and its syncs are calls of msync.
#include <lmdb.h>
#include <string.h>

#include "store.h"

static MDB_env *environment;
static MDB_dbi table;

static void check(int code) {
    exit_on(code ? mdb_strerror(code) : NULL);
}

static MDB_txn *begin(unsigned flags) {
    MDB_txn *transaction;
    check(mdb_txn_begin(environment, NULL, flags, &transaction));
    check(mdb_dbi_open(transaction, NULL, 0, &table));
    return transaction;
}

void store_open(bool syncs) {
    check(mdb_env_create(&environment));
    check(mdb_env_set_mapsize(environment, 100 << 20));
    check(mdb_env_open(environment, "db", MDB_WRITEMAP | (syncs ? 0 : MDB_NOSYNC), 0600));
}

void store_put(char *key, char *value) {
    MDB_txn *transaction = begin(0);
    check(mdb_put(transaction, table, &(MDB_val){strlen(key), key}, &(MDB_val){strlen(value), value}, 0));
    check(mdb_txn_commit(transaction));
}

// LMDB reuses its free pages, and has no compaction in place.
void store_compact(void) {}

void store_dump(void) {
    MDB_txn *transaction = begin(MDB_RDONLY);
    MDB_cursor *rows;
    MDB_val key, value;
    check(mdb_cursor_open(transaction, table, &rows));
    for (int code; (code = mdb_cursor_get(rows, &key, &value, MDB_NEXT)) != MDB_NOTFOUND;) {
        check(code);
        print_row(key.mv_data, key.mv_size, value.mv_data, value.mv_size);
    }
}
