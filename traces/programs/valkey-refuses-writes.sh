#!/usr/bin/env bash
# Shows the cause of valkey-refuses-writes.json without the supervisor: strace lets the last sync of the old log fail.
#
# It starts a server of its own, and needs strace, valkey-server and redis-cli. It exits with 1 if the server still refuses writes
# 20 seconds after the rewrite.
set -euo pipefail
folder=$(mktemp -d)
ask() { redis-cli -e -s "$folder/socket" "$@"; }
trap 'ask SHUTDOWN NOSAVE; wait; rm -r "$folder"' EXIT
trap 'exit 2' ERR

strace -f -o /dev/null -P "$folder/appendonlydir/appendonly.aof.1.incr.aof" -e inject=fsync,fdatasync:error=EIO \
  valkey-server --dir "$folder" --port 0 --unixsocket "$folder/socket" --appendonly yes --appendfsync always &
sleep 2
ask BGREWRITEAOF
sleep 20
ask SET key value || exit 1
