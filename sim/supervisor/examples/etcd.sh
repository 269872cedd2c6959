#!/bin/sh
# One node of etcd takes two writes at once, is killed, and starts again. It needs etcd and etcdctl.
#
#   sim exec --data db -- ./etcd.sh
set -e
start() {
  etcd --data-dir db --heartbeat-interval 50 --election-timeout 250 &
  server=$!
  sleep 1
}
start
etcdctl put key/a one &
etcdctl put key/b two
wait $!
kill -9 $server
start
[ "$(etcdctl get --prefix key/ --print-value-only | tr '\n' ' ')" = "one two " ]
