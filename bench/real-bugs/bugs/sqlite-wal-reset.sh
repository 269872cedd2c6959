# shellcheck shell=bash disable=SC2034,SC2154
# A checkpoint races with a reset of the write-ahead log, and commits are lost.
program=sqlite failing=3.51.2 repaired=3.53 symptom='^fail$'

fetch() { from_conda sqlite "$1"; }

# Three processes insert rows, with frequent checkpoints. Then all rows must be there.
play() {
  cat >writers.sh <<'END'
sql() { sqlite3 -cmd '.timeout 100000' -cmd 'PRAGMA wal_autocheckpoint = 4' db/db "$@"; }
sql 'PRAGMA journal_mode = WAL; CREATE TABLE items (id PRIMARY KEY, body)'
for writer in 1 2 3; do
  seq -f "INSERT INTO items VALUES ('$writer-%g', randomblob(abs(random() %% 9000))); SELECT 'done';" 50 | sql >/tmp/$writer &
done
wait
acknowledged=$(cat /tmp/[123] | grep -c done)
[ "$acknowledged" -gt 0 ] &&
  [ "$(sql 'SELECT *, (SELECT count(*) FROM items) FROM pragma_integrity_check' | tail -n 1)" = "ok|$acknowledged" ]
END
  simulate exec --json --data db --read "$prefix" --seed "$1" -- sh writers.sh
  jq -r .verdict result.json
}
