# shellcheck shell=bash disable=SC2034
# Orrery's own server, as this checkout builds it. The release that is installed is only its client, psql.
version=checkout

fetch() { from_conda postgresql 18.6; }

build() {
  [[ -n ${ORRERY-} ]] || (cd "${root:?}" && cargo build --release --locked --bin orrery --target-dir target)
  cp "${ORRERY:-$root/target/release/orrery}" orrery
}
start() { serve 'ready|listening' 'rror' ./orrery serve --data db --listen 127.0.0.1:5432 --sync "$(by_syncs full off)"; }
sql() { psql -h 127.0.0.1 -qAtX -F ' ' -v ON_ERROR_STOP=1 "$@"; }
create() { ./orrery sql db -c 'CREATE TABLE items (id int PRIMARY KEY, body text)'; }
write() {
  translate "INSERT INTO items VALUES (\1, '\2') ON CONFLICT (id) DO UPDATE SET body = excluded.body; SELECT \1;" 'VACUUM FULL;' | sql
}
dump() { sql -c 'SELECT * FROM items'; }
