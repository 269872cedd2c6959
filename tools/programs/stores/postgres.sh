# shellcheck shell=bash disable=SC2034
# PostgreSQL, on a Unix socket.
version=18.6

fetch() { from_conda postgresql "$1"; }

# Each image would have to hold the two templates.
create() {
  initdb --no-sync --auth trust --username postgres --wal-segsize 1 -c min_wal_size=2MB -c max_wal_size=2MB db
  postgres --single -D db -c exit_on_error=on postgres <<END
CREATE TABLE items (id int PRIMARY KEY, body text STORAGE EXTERNAL)
UPDATE pg_database SET datistemplate = false
DROP DATABASE template0
DROP DATABASE template1
END
}
# A crash during the start can leave an empty lock file, and PostgreSQL leaves it to its operator to remove that.
start() {
  rm -f db/postmaster.pid
  serve 'ready to accept' 'PANIC|FATAL' postgres -D db -h '' -k /tmp -c "fsync=$SYNCS" \
    -c shared_buffers=2MB -c max_connections=5 -c recovery_init_sync_method=syncfs
}
sql() { psql -h /tmp -U postgres -qAtX -F ' ' -v ON_ERROR_STOP=1 "$@"; }
write() {
  translate "INSERT INTO items VALUES (\1, '\2') ON CONFLICT (id) DO UPDATE SET body = excluded.body; SELECT \1;" \
    'VACUUM FULL items; CHECKPOINT;' | sql
}
dump() { sql -c 'TABLE items'; }
