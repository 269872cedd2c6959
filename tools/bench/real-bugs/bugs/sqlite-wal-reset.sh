# shellcheck shell=bash disable=SC2034,SC2154
# A checkpoint races with a reset of the write-ahead log, and commits are lost.
program=sqlite failing=3.51.2 repaired=3.53 symptom='^fail$'

fetch() { from_conda sqlite "$1"; }

# One process inserts small and large rows, and another one reads, and both make checkpoints. Then all rows must be there.
# The database is mapped, because threads switch only at system calls, and the only one within the race is a munmap.
play() {
  cat >writers.sh <<'END'
sql() { sqlite3 -cmd '.timeout 100000' -cmd 'PRAGMA mmap_size = 100000000' db/db "$@"; }
sql 'PRAGMA journal_mode = WAL; CREATE TABLE items (id PRIMARY KEY, body)'
seq -f "INSERT INTO items VALUES (%g, zeroblob(abs(random() %% 2) * 30000)); SELECT 'done'; PRAGMA wal_checkpoint;" 200 | sql >/tmp/writer &
yes 'SELECT max(id) FROM items; PRAGMA wal_checkpoint;' | head -n 800 | sql >/dev/null
wait
acknowledged=$(grep -c done /tmp/writer)
[ "$acknowledged" -gt 0 ] &&
  [ "$(sql 'SELECT *, (SELECT count(*) FROM items) FROM pragma_integrity_check' | tail -n 1)" = "ok|$acknowledged" ]
END
  simulate exec --json --data db --read "$prefix" --seed "$1" -- sh writers.sh
  jq -r .verdict result.json
}
