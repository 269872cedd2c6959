#!/bin/sh
# Orrery's own program on real files. The variable ORRERY has its path, and `serve` needs psql.
#
#   sim crash --env ORRERY --data db --check './orrery.sh check lsm' -- ./orrery.sh write lsm
#   sim exec --env ORRERY --data db -- ./orrery.sh serve btree

table="CREATE TABLE IF NOT EXISTS items (id int PRIMARY KEY, amount int, body text)"
# Each transaction adds a row, and takes its amount from an earlier one.
transactions() {
  for id in $(seq "$1" "$2"); do
    echo "BEGIN; INSERT INTO items VALUES ($id, $id, repeat(md5(random()::text), (random() * 60)::int));"
    echo "UPDATE items SET amount = amount - $id WHERE id = $(((id + 1) / 2)); COMMIT; SELECT $id;"
  done
}
fail() { echo "$2"; exit "$1"; }

case $1 in
write)
  for first in 1 21 41; do
    { echo "$table;"; transactions $first $((first + 19)); echo "VACUUM FULL;"; } |
      "$ORRERY" sql db --engine "$2" --stop-on-error || exit
  done
  ;;
check)
  acknowledged=$(grep -c '^[0-9]')
  found=$("$ORRERY" sql db --engine "$2" -c "$table; SELECT 'rows', count(*), coalesce(sum(amount), 0) FROM items") || exit 1
  found=${found#*rows|}
  [ "${found#*|}" = 0 ] || fail 11 "the amounts add up to ${found#*|}"
  [ "${found%|*}" -ge "$acknowledged" ] || fail 10 "$acknowledged commits were acknowledged, but ${found%|*} are there"
  ;;
serve)
  sql() { psql -h 127.0.0.1 -p 5433 -qAtX -v ON_ERROR_STOP=1 "$@"; }
  start() {
    "$ORRERY" serve --data db --engine "$1" &
    until sleep 0.5 && sql -c "$table"; do :; done
  }
  start "$2"
  transactions 1 20 | sql
  kill -9 $!
  start "$2"
  [ "$(sql -c 'SELECT count(*), sum(amount) FROM items')" = "20|0" ]
  ;;
esac
