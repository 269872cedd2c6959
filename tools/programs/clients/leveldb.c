#include <leveldb/c.h>

#define API(name) leveldb_##name
#include "lsm.h"
