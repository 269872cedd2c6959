#!/usr/bin/env bash
# Shows the cause of postgres-stuck-recovery.json without the supervisor: a backend crashes, and the recovery fails once.
#
# It starts a server of its own, so it needs the programs of PostgreSQL in PATH, and a user other than root. It exits with 1 if the
# server has neither exited nor recovered after 20 seconds.
set -euo pipefail
folder=$(mktemp -d)
export PGDATA=$folder/data PGHOST=$folder PGDATABASE=postgres
trap '[[ ! -e $PGDATA/postmaster.pid ]] || pg_ctl --silent --mode immediate stop; rm -r "$folder"' EXIT
trap 'exit 2' ERR
cd "$folder"
initdb --no-sync --auth trust >/dev/null
pg_ctl --silent --log log --options "-h '' -k $folder" start

victim=$(psql -AtX -c "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
chmod 0 data/pg_wal
kill -KILL "$victim"
sleep 2
chmod 700 data/pg_wal
sleep 20
cat log
[[ ! -e data/postmaster.pid ]] || pg_isready || exit 1
