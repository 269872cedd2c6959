#!/bin/sh
# Redis with a log that it syncs before each answer. It needs redis-server and redis-cli.
#
#   sim exec --data db -- ./redis.sh write
#   sim crash --data db --names strict --zero-tails off --check './redis.sh check' -- ./redis.sh write

redis-server --dir db --appendonly yes --appendfsync always --save '' --logfile /tmp/redis.log &
until sleep 0.2 && length=$(redis-cli -e llen items 2>/dev/null); do
  kill -0 $! 2>/dev/null || { tail -n 1 /tmp/redis.log >&2; exit 1; }
done

if [ "$1" = write ]; then
  for round in 1 2 3; do
    # The answer to each push is the new length.
    seq -f "rpush items $round-%g" 10 | redis-cli -e || exit
    redis-cli bgrewriteaof >/dev/null
    sleep 0.1
  done
else
  acknowledged=$(grep -c '^[0-9]')
  [ "$length" -ge "$acknowledged" ] || { echo "$acknowledged items were acknowledged, but $length are there"; exit 10; }
fi
