# shellcheck shell=bash disable=SC2034
# The library LMDB. Its options are in clients/lmdb.c.
version=0.9.35

fetch() { from_conda lmdb "$1"; }

build() { compile lmdb; }
write() { ./client write "$SYNCS"; }
dump() { ./client dump "$SYNCS"; }
