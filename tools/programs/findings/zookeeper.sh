#!/usr/bin/env bash
# Shows without the supervisor why ZooKeeper does not start after a crash. strace kills the real server, or shows that a file was
# never synced. The script then imitates a power loss: it empties that file, or overwrites its header with zeros.
#
#   zookeeper.sh empty-log | zero-header | first-snapshot | torn-snapshot | no-fault
#
# It needs strace, and `tools/programs/run --only install zookeeper`. The server listens on 127.0.0.1:$PORT [default: 21810].
# It exits with 1 if the server does not start again, with 0 if it has its data, and with 2 after any other error.
set -Eeuo pipefail
prefix=$(realpath "$(dirname "$0")/../../../target/programs/zookeeper-3.8.0")
port=${PORT:-21810}
folder=$(mktemp -d)
data=$folder/version-2
trap 'stop; rm -r "$folder"' EXIT
trap 'exit 2' ERR
printf '%s\n' "dataDir=$folder" clientPortAddress=127.0.0.1 "clientPort=$port" admin.enableServer=false >"$folder/zoo.cfg"
printf -v classes %s: "$prefix"/usr/share/java/{zookeeper,zookeeper-jute,slf4j-api,slf4j-simple,metrics-core,snappy-java,commons-io}.jar

# start [OPTION OF STRACE...] fails if the server exits.
start() {
  : >"$folder/log"
  strace -f -qq -o "$folder/calls" -e signal=none -e trace=write,pwrite64,fsync,fdatasync "$@" \
    java -XX:TieredStopAtLevel=1 -cp "$classes" org.apache.zookeeper.server.ZooKeeperServerMain "$folder/zoo.cfg" &>"$folder/log" &
  until grep -q 'Using checkIntervalMs' "$folder/log"; do
    kill -0 $! 2>/dev/null || return 1
    sleep 0.5
  done
}

stop() {
  pkill -KILL -f "$folder/zoo.cfg" || true
  wait
} 2>/dev/null

# ask METHOD [ARGUMENT] calls that method of the client for the node /item.
ask() {
  PYTHONPATH=$prefix/python python3 -Bc "from kazoo.client import KazooClient
client = KazooClient('127.0.0.1:$port')
client.start(timeout=10)
print(client.$1('/item', ${2-}))
client.stop()"
}

# Prints the calls of the last server for the file that strace has watched.
was_synced() { cat "$folder/calls" && grep -q 'sync(' "$folder/calls"; }

# After a restart, the first request opens a new log. Its name follows the three changes of the first session.
kill_at_first() {
  start -P "$data/log.4" -e "inject=$1:signal=KILL"
  if ask get &>/dev/null; then false; fi
  stop
  cat "$folder/calls"
}

start -P "$data/snapshot.0"
# With its value, a snapshot has several sectors.
ask create "b'x' * 1000"
stop
case ${1-} in
empty-log) kill_at_first write ;;
zero-header)
  kill_at_first fsync,fdatasync
  dd if=/dev/zero of="$data/log.4" bs=512 count=1 conv=notrunc status=none
  ;;
first-snapshot)
  if was_synced; then exit 0; fi
  : >"$data/snapshot.0"
  ;;
torn-snapshot)
  if was_synced; then exit 0; fi
  # A restart takes the next snapshot.
  start -P "$data/snapshot.3"
  stop
  if was_synced; then exit 0; fi
  : >"$data/snapshot.0"
  dd if=/dev/zero of="$data/snapshot.3" bs=512 count=1 conv=notrunc status=none
  ;;
no-fault) ;;
*) echo "Choose empty-log, zero-header, first-snapshot, torn-snapshot or no-fault." >&2 && exit 2 ;;
esac
if ! start; then
  grep '^java.*Exception' "$folder/log"
  exit 1
fi
ask exists
