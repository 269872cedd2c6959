#!/usr/bin/env bash
# In the simulation, {message}.
# This script sends the statements of that run to PostgreSQL, in the same order. It needs bash 4, psql, and an empty database:
#
#   createdb race && bash THIS-FILE postgres:///race
#
# Exit codes: 1 the failure has repeated, 0 it has not, 2 or 3 an error.
set -euo pipefail
export DATABASE_URL=${1:-} PGCLIENTENCODING=UTF8
die() { echo "error: $*" >&2 && exit 2; }
query() { psql -XAtq -v ON_ERROR_STOP=1 -d "$DATABASE_URL" -c "$1" </dev/null || exit 2; }

[[ -n $DATABASE_URL ]] || die "name an empty database, like postgres:///race"
relations=$(query "SELECT count(*) FROM pg_class WHERE oid >= 16384")
((relations == 0)) || die "this database is not empty: create a new one"
# A migration must not find another database through the variables of libpq.
for pair in PGHOST:HOST PGPORT:PORT PGUSER:USER PGDATABASE:DBNAME; do
  value=$(printf '%s\n' "\\echo :${pair#*:}" | psql -Xq -d "$DATABASE_URL")
  export "${pair%:*}=$value"
done
scratch=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -r "$scratch"' EXIT

# By connection: the descriptor of its psql's input, and the number of its statement that has no answer yet.
# In `due`, the transaction whose COMMIT follows that answer.
declare -A input=() pending=() due=()
# By the number of a statement: its transaction, and how it has ended in the simulation and here.
owners=() expected_states=() expected_counts=() expected_rows=() states=()
isolation='' never='' differences=0 holds_rows=0

connect() {
  local descriptor
  mkfifo "$scratch/$1.in"
  PGAPPNAME=sim-$$-$1 psql -XAtq -d "$DATABASE_URL" <"$scratch/$1.in" >/dev/null 2>&1 &
  exec {descriptor}>"$scratch/$1.in"
  input[$1]=$descriptor
  [[ -z $isolation ]] || echo "SET default_transaction_isolation = '$isolation';" >&"$descriptor"
}

is_blocked() {
  local waits="pg_blocking_pids(pid) <> '{}' OR $holds_rows = 1 AND wait_event = 'PgSleep'"
  [[ $(query "SELECT 1 FROM pg_stat_activity WHERE application_name = 'sim-$$-$1' AND ($waits)") ]]
}

# Prints the answer to the pending statement of a connection, unless that waits for a lock.
await() {
  local number=${pending[$1]:-} deadline=$((SECONDS + 30)) rows state count message
  [[ -n $number ]] || return 0
  until [[ -s $scratch/$number.state ]]; do
    if is_blocked "$1"; then return 0; fi
    ((SECONDS < deadline)) || die "${owners[number]} has got no answer within 30 s"
    sleep 0.01
  done
  unset "pending[$1]"
  rows=$(<"$scratch/$number.rows")
  read -r state count message <"$scratch/$number.state"
  states[number]=$state
  [[ $state = 00000 ]] || rows="error $state: $message"
  [[ -z $rows ]] || printf '%s\n' "${owners[number]}    → ${rows//$'\n'/; }"
  local expected="SQLSTATE ${expected_states[number]}, ${expected_counts[number]-$count} rows: ${expected_rows[number]-$rows}"
  if [[ $expected != "SQLSTATE $state, $count rows: $rows" ]]; then
    echo "${owners[number]}    (in the simulation: ${expected%": $rows"})"
    differences=$((differences + 1))
  fi
  if [[ -n ${due[$1]:-} ]]; then
    unset "due[$1]"
    send "$1" "${owners[number]}" COMMIT
  fi
}

# After a step, each statement has either ended or waits for a lock.
settle() {
  local connection
  for connection in "${!pending[@]}"; do await "$connection"; done
  # A lock can keep the query out. The last check has no time limit, so its errors count.
  [[ -z $never ]] || report "$(query "SET lock_timeout = '100ms'; $never" 2>/dev/null)"
}

# Waits for the answer to a connection. Others may have to go on first.
wait_for() {
  local deadline=$((SECONDS + 30))
  while [[ -n ${pending[$1]:-} ]]; do
    ((SECONDS < deadline)) || die "${owners[${pending[$1]}]} still waits, so this run has gone another way"
    settle
  done
}

# send CONNECTION TRANSACTION SQL [EXPECTED SQLSTATE [EXPECTED NUMBER OF ROWS [EXPECTED ROW]]]
send() {
  local number=${#owners[@]}
  [[ -n ${input[$1]:-} ]] || connect "$1"
  wait_for "$1"
  owners[number]=$2 expected_states[number]=${4:-00000} pending[$1]=$number
  (($# < 5)) || expected_counts[number]=$5
  (($# < 6)) || expected_rows[number]=$6
  printf '%s\n' "$2  $3"
  printf '%s\n' "\\o '$scratch/$number.rows'" "$3" ';' "\\o '$scratch/$number.state'" \
    '\qecho :SQLSTATE :ROW_COUNT :LAST_ERROR_MESSAGE' '\o' >&"${input[$1]}"
  await "$1"
  [[ -z ${pending[$1]:-} ]] || echo "$2    waits"
  settle
}

# Ends the transaction of a single statement, as soon as that has its answer.
commit() {
  await "$1"
  if [[ -n ${pending[$1]:-} ]]; then due[$1]=$2; else send "$1" "$2" COMMIT; fi
}

disconnect() {
  echo "$2  (the connection is lost)"
  [[ -n ${input[$1]:-} ]] || return 0
  wait_for "$1"
  printf '%s\n' 'ROLLBACK;' '\q' >&"${input[$1]}"
  while [[ $(query "SELECT 1 FROM pg_stat_activity WHERE application_name = 'sim-$$-$1'") ]]; do sleep 0.01; done
  unset "input[$1]"
  rm "$scratch/$1.in"
  settle
}

finish() {
  local connection
  for connection in "${!pending[@]}"; do wait_for "$connection"; done
}

pass() { echo "The failure has not repeated." && exit 0; }
fail() { printf '%s\n' "$@" && exit 1; }

report() { [[ -z $1 ]] || fail "The invariant is broken. Its query returns:" "$1"; }

check() {
  local rows
  rows=$(query "$1")
  report "$rows"
}

# What the simulated clients were told holds here only after the same errors. A deadlock may have chosen another victim.
fill_told() {
  [[ $(printf '%s\n' "${states[@]}" | sort) = "$(printf '%s\n' "${expected_states[@]}" | sort)" ]] || pass
  query "$1"
}

compare_answers() {
  ((differences > 0)) || fail "All answers are those of the simulation, so the application fails in the same way."
  pass
}
