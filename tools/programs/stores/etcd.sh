# shellcheck shell=bash disable=SC2034
# One node of etcd. By default, it listens on localhost, and uses no discovery service.
version=3.5.16

fetch() { from_debian_13 etcd-server "$1"; }

start() {
  serve 'serving client traffic' 'panic|fatal' etcd --data-dir db --snapshot-count 20 \
    --heartbeat-interval 50 --election-timeout 250 "--unsafe-no-fsync=$(by_syncs false true)"
}
write() { python_client etcd write; }
dump() { python_client etcd dump; }
