#!/usr/bin/env bash
# Shows without the supervisor what errors of the disk do to a stream of NATS. strace lets calls on its file of messages fail.
#
#   nats.sh first-read    after a kill, the first read of each thread fails in the recovery. Then the server gets a sound disk
#   nats.sh second-read   likewise, but the second read
#   nats.sh sync          each sync fails while a client writes
#
# It needs strace, and `tools/programs/run --only install nats`. The server listens on 127.0.0.1:4222. It exits with 1 if the value
# is lost, or is acknowledged without a successful sync, and with 2 after any other error.
set -Eeuo pipefail
[[ $* =~ ^(first-read|second-read|sync)$ ]] || { echo "usage: nats.sh first-read|second-read|sync" >&2 && exit 2; }
clients=$(realpath "$(dirname "$0")/../clients")
prefix=$(realpath "$clients/../../../target/programs/nats-2.10.27")
folder=$(mktemp -d)
trap 'stop; rm -r "$folder"' EXIT
trap 'exit 2' ERR
cd "$folder"
echo 'listen: 127.0.0.1:4222, jetstream { store_dir: db, sync_interval: always }' >nats.conf

# start [WRAPPER...]
start() {
  : >log
  "$@" "$prefix/usr/sbin/nats-server" --config "$folder/nats.conf" &>log &
  until grep -q 'Server is ready' log; do
    kill -0 $!
    sleep 0.2
  done
}

stop() {
  pkill -KILL -f "$folder/nats.conf" || true
  wait
} 2>/dev/null

client() { PYTHONPATH=$prefix/python python3 -B "$clients/nats_client.py" "$1"; }

# start_failing CALLS WHEN
start_failing() {
  start strace -f -o calls -P "$folder/db/jetstream/\$G/streams/KV_items/msgs/1.blk" -e "trace=$1" -e "inject=$1:error=EIO:when=$2"
}

if [[ $1 = sync ]]; then
  start_failing fsync,fdatasync 1+
  answer=$(client write <<<'put key value') || { grep -q INJECTED calls && exit 0; }
  echo "After $(grep -c INJECTED calls) failed syncs and no other, the server has acknowledged: $answer"
  exit 1
fi
start
client write <<<'put key value' >/dev/null
stop
start_failing read,pread64 "$([[ $1 = first-read ]] && echo 1 || echo 2)"
echo "The server is ready after $(grep -c INJECTED calls) failed reads. Its log says:"
grep -E 'WRN|ERR|Restored' log
stop
start
rows=$(client dump)
echo "With a sound disk, its rows are: ${rows:-none}"
[[ $rows = 'key value' ]] || exit 1
