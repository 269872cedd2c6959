#!/bin/sh
# SQLite under power loss. It needs the program sqlite3.
#
#   sim crash --data db --check './sqlite.sh check' -- ./sqlite.sh write 'PRAGMA synchronous = OFF'

if [ "$1" = write ]; then
  # Each transaction adds a row and counts it. The line that acknowledges it is the count.
  {
    printf '.once /dev/null\n%s;\n' "$2"
    echo "CREATE TABLE items (id INTEGER PRIMARY KEY, body TEXT UNIQUE);"
    for id in $(seq 60); do
      echo "BEGIN; INSERT INTO items VALUES ($id, hex(randomblob(8 + abs(random()) % 900))); PRAGMA user_version = $id; COMMIT;"
      echo "SELECT $id;"
      [ $((id % 25)) != 0 ] || echo "VACUUM;"
    done
  } | sqlite3 -bail db/items.db
  exit
fi

fail() { echo "$2"; exit "$1"; }
acknowledged=$(tail -n 1)
found=$(sqlite3 db/items.db "CREATE TABLE IF NOT EXISTS items (id); SELECT count(*), (SELECT * FROM pragma_integrity_check) = 'ok'
  AND count(*) = (SELECT * FROM pragma_user_version) FROM items") || fail 11 "SQLite cannot read its file"
[ "${found#*|}" = 1 ] || fail 11 "the table, its index and its counter disagree"
[ "${found%|*}" -ge "${acknowledged:-0}" ] || fail 10 "$acknowledged commits were acknowledged, but ${found%|*} are there"
