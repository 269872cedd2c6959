# shellcheck shell=bash disable=SC2034
# Redis with an append-only file. By default, it would listen on all addresses.
version=8.8.0 family=redis

fetch() { from_conda $family-server "$1"; }

server() {
  serve 'Ready to accept' 'Bad file|Unable|rror' $family-server --bind 127.0.0.1 --maxclients 10 --dir db --save '' \
    --appendonly yes --appendfsync "$(by_syncs always no)"
}
# The server refuses a log with a torn end, and tells its operator to run this repair. It gets the newest log, and not the
# manifest, because Valkey's tool rejects a sound base file.
start() {
  server && return
  grep -q 'Bad file format' /tmp/server.log
  $family-check-aof --fix "$(printf '%s\n' db/appendonlydir/*.incr.aof | tail -n 1)" <<<y >&2
  server
}
write() { translate 'SET \1 \2' BGREWRITEAOF | $family-cli | sed -un '/^OK$/{p;d}; /^$\|Background/!q1'; }
dump() {
  $family-cli -e EVAL "local rows = redis.call('KEYS', '*')
    for at, key in ipairs(rows) do rows[at] = key .. ' ' .. redis.call('GET', key) end
    return rows" 0 | sed '/^$/d'
}
