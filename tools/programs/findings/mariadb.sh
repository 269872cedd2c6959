#!/usr/bin/env bash
# Shows without the supervisor that two kills can keep MariaDB from starting. strace kills the real server between the two renames
# of an ALTER TABLE, and again in the recovery, after that has undone the first rename. No power loss is imitated.
# It needs a small buffer pool: with the default, the server survives these kills.
#
#   mariadb.sh one-kill | two-kills [OPTION OF THE LAST START...]
#
# It needs strace, and `tools/programs/run --only install mariadb`. The server listens only on a socket file. It exits with 1 if the
# server does not start again, with 0 if it has its data, and with 2 after any other error.
set -Eeuo pipefail
[[ ${1-} =~ ^(one-kill|two-kills)$ ]] || { echo "usage: mariadb.sh one-kill|two-kills [OPTION...]" >&2 && exit 2; }
prefix=$(realpath "$(dirname "$0")/../../../target/programs/mariadb-10.11")
export LD_LIBRARY_PATH=$prefix/usr/lib/x86_64-linux-gnu:$prefix/lib/x86_64-linux-gnu
folder=$(mktemp -d)
trap 'stop; rm -r "$folder"' EXIT
trap 'exit 2' ERR
cd "$folder"
mkdir db
server=("$prefix/usr/sbin/mariadbd" --no-defaults "--user=$(id -un)" "--basedir=$prefix/usr" "--datadir=$folder/db"
  "--socket=$folder/socket" --skip-networking --skip-grant-tables --feedback=OFF --innodb-stats-persistent=OFF
  --innodb-buffer-pool-size=8M)

# start COMMAND... fails if the server exits.
start() {
  : >log
  "$@" &>log &
  until grep -q 'ready for connections' log; do
    kill -0 $! || return 1
    sleep 0.2
  done
} 2>/dev/null

stop() {
  pkill -KILL -f "datadir=$folder/db" || true
  wait
} 2>/dev/null

sql() { "$prefix/usr/bin/mariadb" --no-defaults "--socket=$folder/socket" store -Ne "$1"; }

printf '%s\n' 'CREATE DATABASE store;' 'CREATE TABLE store.items (id int PRIMARY KEY);' | "${server[@]}" --bootstrap &>log
start strace -f -o /dev/null -e inject=rename:signal=KILL:when=2 "${server[@]}"
sql 'INSERT INTO items VALUES (1)'
if sql 'ALTER TABLE items FORCE' 2>/dev/null; then false; fi
stop
if [[ $1 = two-kills ]]; then
  if start strace -f -o /dev/null -P "$folder/db/ddl_recovery.log" -e inject=fdatasync:signal=KILL "${server[@]}"; then false; fi
  stop
fi
if ! start "${server[@]}" "${@:2}"; then
  grep 'ERROR. InnoDB' log
  exit 1
fi
rows=$(sql 'SELECT count(*) FROM items')
echo "The server has started, and its table has $rows of 1 rows."
((rows == 1))
