#!/usr/bin/env bash
# Shows without the supervisor that LevelDB loses synced writes if it cannot read its log once. strace lets that read fail while the
# database opens. The script then opens it again, with a sound disk.
#
#   leveldb.sh
#
# It needs strace, cc, and `tools/programs/run --only install leveldb`. It exits with 1 if the value is lost, and with 2 after any
# other error.
set -Eeuo pipefail
clients=$(realpath "$(dirname "$0")/../clients")
prefix=$(realpath "$clients/../../../target/programs/leveldb-1.23")
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
trap 'exit 2' ERR
cd "$folder"
cc -o client "$clients/main.c" "$clients/leveldb.c" -isystem "$prefix/include" -L "$prefix/lib" "-Wl,-rpath,$prefix/lib" -lleveldb

./client write on <<<'put key value' >/dev/null
log=$(realpath db/*.log)
if strace -o /dev/null -P "$log" -e inject=read:error=EIO:when=1 ./client dump on; then
  echo "The database has opened without an error. Its file LOG says:"
  grep 'ignoring error' db/LOG
fi
rows=$(./client dump on)
echo "With a sound disk, its rows are: ${rows:-none}"
[[ $rows = 'key value' ]] || exit 1
