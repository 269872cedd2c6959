# shellcheck shell=bash disable=SC2034
# The library RocksDB. Its options are in clients/lsm.h.
version=11.8.1

fetch() { from_conda rocksdb "$1"; }

build() { compile rocksdb; }
write() { ./client write "$SYNCS"; }
dump() { ./client dump "$SYNCS"; }
