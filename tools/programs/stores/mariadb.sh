# shellcheck shell=bash disable=SC2034
# MariaDB with InnoDB, on a Unix socket. It reads none of the machine's settings, and its plugin for feedback stays off.
version=10.11

fetch() { from_debian mariadb-server-core "1:$1" mariadb-client-core libaio1 liburing2 libnuma1 libedit2 libncurses6; }

packaged() { LD_LIBRARY_PATH=$PREFIX/usr/lib/x86_64-linux-gnu:$PREFIX/lib/x86_64-linux-gnu "$1" --no-defaults "${@:2}"; }
server() {
  packaged mariadbd "--basedir=$PREFIX/usr" "--datadir=$PWD/db" --socket=/tmp/socket --pid-file=/tmp/pid \
    --skip-networking --skip-grant-tables --feedback=OFF --key-buffer-size=64K --aria-pagecache-buffer-size=1M \
    --innodb-buffer-pool-size=8M --innodb-log-file-size=4M --innodb-log-buffer-size=2M --innodb-stats-persistent=OFF \
    --innodb-data-file-path=ibdata1:6M:autoextend --innodb-autoextend-increment=1 \
    "--innodb-flush-log-at-trx-commit=$(by_syncs 1 2)" "$@"
}
sql() { packaged mariadb --socket=/tmp/socket --batch --unbuffered --skip-column-names store "$@"; }
create() { printf '%s\n' 'CREATE DATABASE store;' 'CREATE TABLE store.items (id int PRIMARY KEY, body text);' | server --bootstrap; }
start() { serve 'ready for connections' 'ERROR. InnoDB' server; }
write() { translate "REPLACE INTO items VALUES (\1, '\2'); SELECT \1;" 'ALTER TABLE items FORCE;' | sql; }
dump() { sql -e 'SELECT * FROM items'; }
