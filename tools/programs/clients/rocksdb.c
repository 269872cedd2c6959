#include <rocksdb/c.h>

#define API(name) rocksdb_##name
#include "lsm.h"
