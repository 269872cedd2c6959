#!/usr/bin/env bash
# Shows without the supervisor what a torn append does to Redis and Valkey. strace kills the real server before it has synced an
# append of 2 kB. The script then fills that append, or a part of it, with zeros, as a power loss may.
#
#   redis.sh redis|valkey all|tail|middle
#
# It needs strace, and `tools/programs/run --only install redis valkey`. The server listens only on a socket file. It exits with 1
# if the server stays down after the repair that it asks for, or returns a value that nobody wrote, and with 2 after any other error.
set -Eeuo pipefail
[[ $* =~ ^(redis|valkey)\ (all|tail|middle)$ ]] || { echo "usage: redis.sh redis|valkey all|tail|middle" >&2 && exit 2; }
declare -A versions=([redis]=8.8.0 [valkey]=9.1.0)
programs=$(realpath "$(dirname "$0")/../../../target/programs/$1-${versions[$1]}/bin")/$1
folder=$(mktemp -d)
log=$folder/appendonlydir/appendonly.aof.1.incr.aof
server=("$programs-server" --dir "$folder" --port 0 --unixsocket "$folder/socket" --appendonly yes --appendfsync always)
ask() { "$programs-cli" -e -s "$folder/socket" "$@"; }
trap 'ask SHUTDOWN NOSAVE &>/dev/null || true; wait; rm -r "$folder"' EXIT
trap 'exit 2' ERR

# start [WRAPPER...] fails if the server exits.
start() {
  "$@" "${server[@]}" >"$folder/log" &
  until ask PING &>/dev/null; do
    kill -0 $! 2>/dev/null || { tail -n 1 "$folder/log" && return 1; }
    sleep 0.2
  done
}

start strace -o /dev/null -P "$log" -e inject=fsync,fdatasync:signal=KILL:when=2
ask SET key old
synced=$(stat -c %s "$log")
if ask SET key "$(printf 'new.%.0s' {1..500})"; then false; fi
wait
length=$(stat -c %s "$log")
case $2 in
all) truncate -s "$synced" "$log" && truncate -s "$length" "$log" ;;
tail) truncate -s 1024 "$log" && truncate -s "$length" "$log" ;;
middle) dd if=/dev/zero of="$log" bs=512 seek=1 count=1 conv=notrunc status=none ;;
esac
if ! start; then
  "$programs-check-aof" --fix "$folder/appendonlydir/appendonly.aof.manifest" <<<y || true
  start || exit 1
fi
zeros=$(ask GET key | tr -dc '\0' | wc -c)
echo "The value has $(ask STRLEN key) bytes, and $zeros of them are zeros."
((zeros == 0)) || exit 1
