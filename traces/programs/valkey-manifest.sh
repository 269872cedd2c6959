#!/usr/bin/env bash
# Shows the cause of valkey-manifest.json without the supervisor: strace lets one sync of the directory of the log fail.
#
#   valkey-manifest.sh [N]   which of these syncs fails [default: 3, the one at the end of a rewrite]
#
# It starts a server of its own, and needs strace, valkey-server and redis-cli. It exits with 1 if the server does not start again.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
trap 'exit 2' ERR
server=(valkey-server --dir "$folder" --port 0 --unixsocket "$folder/socket" --appendonly yes --appendfsync always)
ask() { redis-cli -s "$folder/socket" "$@"; }

strace -o /dev/null -P "$folder/appendonlydir" -e "inject=fsync,fdatasync:error=EIO:when=${1:-3}" "${server[@]}" &
sleep 2
ask SET key value
ask BGREWRITEAOF
sleep 2
ask SHUTDOWN NOSAVE
wait
"${server[@]}" &
sleep 2
ask GET key || exit 1
ask SHUTDOWN NOSAVE
wait
