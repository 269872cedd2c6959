#!/usr/bin/env bash
# Shows a cycle under SERIALIZABLE without the supervisor: gdb stops one backend in the middle of its commit.
#
#   postgres-g2-item.sh [FUNCTION]   where the backend stops [default: ReleasePredicateLocks]
#
# It starts a server of its own, so it needs gdb, the programs of PostgreSQL in PATH, and a user other than root who may attach to
# their own processes. It exits with 1 if all three transactions commit, and with 0 if PostgreSQL aborts one.
set -euo pipefail
folder=$(mktemp -d)
export PGDATA=$folder/data PGHOST=$folder PGDATABASE=postgres PGOPTIONS='-c default_transaction_isolation=serializable'
trap 'pg_ctl --silent --mode immediate stop; rm -r "$folder"' EXIT
trap 'exit 2' ERR
cd "$folder"
initdb --no-sync --auth trust >log
pg_ctl --silent --log log --options "-h '' -k $folder" start
psql -qX -c "CREATE TABLE x AS SELECT 0 AS v; CREATE TABLE y AS SELECT 0 AS v"

exec 3> >(psql -AtX >>pivot 2>&1) 4> >(psql -AtX >>writer 2>&1) 5> >(psql -AtX >>reader 2>&1) 6> >(gdb -q >>debugger 2>&1)
declare -A input=([pivot]=3 [writer]=4 [reader]=5 [debugger]=6)
send() { printf '%s\n' "${@:2}" >&"${input[$1]}"; }
await() {
  for _ in {1..600}; do
    if grep -Eqs "$2" "$1"; then return; fi
    sleep 0.1
  done
  echo "error: the $1 has not printed $2, but: $(<"$1")" >&2
  exit 2
}

send pivot "BEGIN; SELECT 'x = ' || v FROM x; UPDATE y SET v = 1;"
await pivot UPDATE
send writer "SELECT pg_backend_pid(); BEGIN; UPDATE x SET v = 1;"
await writer UPDATE
send debugger "attach $(head -n 1 writer)" "handle all nostop" "break ${1:-ReleasePredicateLocks}" continue
await debugger Continuing
send writer "COMMIT;"
await debugger 'Breakpoint 1,'
send reader "BEGIN; SELECT 'x = ' || v FROM x;"
await reader 'x = 1'
send pivot "COMMIT;"
await pivot 'COMMIT|ERROR'
send debugger detach quit
await writer 'COMMIT|ERROR'
send reader "SELECT 'y = ' || v FROM y; COMMIT;"
await reader 'COMMIT|ERROR'

postgres --version
grep . pivot writer reader
grep -q 'could not serialize' pivot writer reader || exit 1
