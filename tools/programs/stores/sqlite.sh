# shellcheck shell=bash disable=SC2034
# SQLite with a write-ahead log.
version=3.53.4

fetch() { from_conda sqlite "$1"; }

sql() { sqlite3 -separator ' ' -cmd "PRAGMA synchronous = $(by_syncs FULL OFF)" -cmd ".bail on" db/items "$@"; }
create() { sql 'PRAGMA journal_mode = WAL; CREATE TABLE items (id int PRIMARY KEY, body text)'; }
write() {
  translate "REPLACE INTO items VALUES (\1, '\2'); SELECT \1;" 'VACUUM;\n.once \/dev\/null\nPRAGMA wal_checkpoint;' | sql
}
dump() { sql "SELECT * FROM items; SELECT * FROM pragma_integrity_check WHERE integrity_check <> 'ok'"; }
