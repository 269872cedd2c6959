# shellcheck shell=bash disable=SC2034
# One node of ZooKeeper, on the machine's Java. By default, it would listen on all addresses, also with a web server.
version=3.8.0
known='^does-not-start: .*(No snapshot found|valid snapshots|EOFException|invalid magic number)'

fetch() {
  need java
  from_debian libzookeeper-java "$1" libslf4j-java libdropwizard-metrics-java libsnappy-java libcommons-io-java
  from_pypi kazoo 2.10.0
}

# No command takes a snapshot, so `snapCount` causes one every 10 to 20 changes.
start() {
  local classes
  printf -v classes %s: "$PREFIX"/usr/share/java/{zookeeper,zookeeper-jute,slf4j-api,slf4j-simple,metrics-core,snappy-java,commons-io}.jar
  printf '%s\n' dataDir=db clientPortAddress=127.0.0.1 clientPort=2181 admin.enableServer=false \
    preAllocSize=64 snapCount=20 "forceSync=$(by_syncs yes no)" >/tmp/zoo.cfg
  serve 'Using checkIntervalMs' '^java.*Exception' java -Xmx64m -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp "$classes" \
    -Dzookeeper.jmx.log4j.disable=true org.apache.zookeeper.server.ZooKeeperServerMain /tmp/zoo.cfg
}
write() { python_client zookeeper write; }
dump() { python_client zookeeper dump; }
