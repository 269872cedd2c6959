#!/bin/sh
# PostgreSQL serves three clients, crashes, and recovers. Its programs must be in PATH. If `db` has a cluster with the user
# postgres already, a run is much shorter.
#
#   sim exec --data db -- ./postgres.sh
set -e
export PGDATA=db PGHOST=127.0.0.1 PGUSER=postgres
[ -f db/PG_VERSION ] || initdb --no-sync --auth trust --username postgres
start() {
  postgres -k /tmp -c shared_buffers=8MB -c max_connections=10 -c recovery_init_sync_method=syncfs &
  until sleep 0.5 && pg_isready; do kill -0 $!; done
}
start
psql -Xc 'CREATE TABLE counters AS SELECT generate_series(1, 2) AS id, 0 AS n'
printf '%s\n' '\set id random(1, 2)' 'UPDATE counters SET n = n + 1 WHERE id = :id' | pgbench -n -f - -c 3 -t 10
kill -QUIT $!
wait
start
[ "$(psql -XAtc 'SELECT sum(n) FROM counters')" = 30 ]
