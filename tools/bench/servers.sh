# Starts and measures servers for the scripts in this folder, in a temporary directory that becomes the current one. The caller
# sets `orrery`. Server N of Orrery listens on port 2553N, and for peers on 2554N. That of PostgreSQL listens on 2555N.
# shellcheck shell=bash
bin=/usr/lib/postgresql/15/bin
work=$(mktemp -d) node_pids=() postmasters=()
chmod 755 "$work"
cd "$work" || exit
export PGHOST=127.0.0.1 PGUSER=orrery PGDATABASE=postgres
trap 'kill "${node_pids[@]}" "${postmasters[@]}" || true; wait; sleep 1; rm -rf "$work"' EXIT

# PostgreSQL refuses to run as root.
as_postgres() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }

start_node() { # number, further options
  "${orrery:?}" serve --data "node$1" --listen "127.0.0.1:2553$1" --peer-listen "127.0.0.1:2554$1" "${@:2}" >"node$1.out" &
  node_pids+=($!)
  until grep -qs ready "node$1.out"; do kill -0 $! && sleep 0.1 || exit; done
}

start_postgres() { # number
  as_postgres $bin/pg_ctl -s -D "postgres/$1" -l "postgres/$1.log" -o "-p 2555$1 -k '' -c cluster_name=s$1" start
  postmasters+=("$(head -n 1 "postgres/$1/postmaster.pid")")
}

create_postgres() {
  install -d -m 777 postgres
  as_postgres $bin/initdb -D postgres/1 -U orrery -A trust --locale=C.UTF-8 >/dev/null
  start_postgres 1
}

start_standby() { # number
  as_postgres $bin/pg_basebackup -p 25551 -D "postgres/$1" -R -c fast
  start_postgres "$1"
}

# Lets each commit wait for one of two standbys.
await_standbys() {
  $bin/psql -X -q -p 25551 -c "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (s2, s3)'" -c 'SELECT pg_reload_conf()' >/dev/null
}

# The clock ticks that processes and all their children have used, running or ended.
cpu_ticks() {
  local pid
  for pid in "$@" $(pgrep -P "$(IFS=, && echo "$*")"); do cat "/proc/$pid/stat" 2>/dev/null || true; done |
    awk '{ sub(/.*\) /, ""); sum += $12 + $13 + $14 + $15 } END { print sum }'
}
