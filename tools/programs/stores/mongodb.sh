# shellcheck shell=bash disable=SC2034
# One node of MongoDB. Its client asks for the syncs, with the write concern `j`. The collection of diagnostic data is off.
version=8.3.7

fetch() {
  from_conda mongodb "$1"
  from_pypi pymongo 4.15.3
}

start() {
  serve 'Waiting for connections' '"s":"E"|assertion"' mongod --dbpath db --bind_ip 127.0.0.1 --nounixsocket \
    --setParameter diagnosticDataCollectionEnabled=false \
    --wiredTigerCacheSizeGB 0.25 --wiredTigerEngineConfigString 'log=(file_max=1MB,prealloc=false),session_max=500'
}
write() { python_client mongodb write; }
dump() { python_client mongodb dump; }
