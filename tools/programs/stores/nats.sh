# shellcheck shell=bash disable=SC2034
# One node of NATS with JetStream. By default, it would listen on all addresses, and sync every two minutes.
# The release in Debian 12 cannot sync before it answers.
version=2.10.27

fetch() {
  from_debian_13 nats-server "$1"
  from_pypi nats-py 2.17.0
}

start() {
  echo "listen: 127.0.0.1:4222, jetstream { store_dir: db, sync_interval: \"$(by_syncs always 2m)\" }" >/tmp/nats.conf
  serve 'Server is ready' 'FTL|panic' nats-server --config /tmp/nats.conf
}
write() { python_client nats write; }
dump() { python_client nats dump; }
