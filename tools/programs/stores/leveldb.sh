# shellcheck shell=bash disable=SC2034
# The library LevelDB. Its options are in clients/lsm.h.
version=1.23

fetch() { from_conda leveldb "$1"; }

build() { compile leveldb; }
write() { ./client write "$SYNCS"; }
dump() { ./client dump "$SYNCS"; }
