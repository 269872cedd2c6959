# shellcheck shell=bash
# What the files in bugs/ build their two functions from:
#
#   fetch VERSION   installs a release, so that its programs are in $prefix/bin
#   play SEED       plays this seed and perhaps the next ones, and prints a line for each: `pass`, or how it has failed

# shellcheck source=tools/programs/install.sh
. "${root:?}/tools/programs/install.sh"

# Of these releases, conda-forge lacks one.
fetch_etcd() { if [[ $1 = 3.4.23 ]]; then from_debian etcd-server "$1"; else from_conda etcd "$1"; fi; }

# The example without its maintenance, so that a bug of defragmentation cannot count as the one that is searched.
etcd_cluster() { sed '/^maintenance/d; s/, "etcdctl"//' "${root:?}/scenarios/examples/etcd.toml"; }

# Runs the simulator, and keeps its output in result.json. A failed run is a result, but wrong usage or a crash is an error.
simulate() {
  local code=0
  "$SIM" "$@" </dev/null >result.json 2>>log || code=$?
  ((code != 2 && code < 8)) || die "$(tail -n 20 log)"
}

# play_cluster SEED COUNT, with the scenario file on standard input. The setups run once for these seeds.
play_cluster() {
  cat >cluster.toml
  simulate sweep --scenario cluster.toml --seeds "$1..$(($1 + $2))" --jobs 1 --recheck 0 --reports 0 --json
  jq -r --argjson first "$1" 'range($first; $first + .played) as $seed |
    (.failures[] | select(.seed == $seed).outcome | "\(.verdict)/\(.checker)/\(.anomaly)") // "pass"' result.json
}

# postgres_node [COMMAND]: the table of one server for a scenario file, whose variable OPTIONS has further settings. The command
# runs beside the server. A crash during the start can leave an empty lock file, and PostgreSQL then refuses to start.
postgres_node() {
  cat <<END
[[node]]
setup = 'initdb --no-sync --auth trust --username postgres -D \$DATA; echo host all all all trust >>\$DATA/pg_hba.conf'
start = '''
${1:+$1 &}
rm -f \$DATA/postmaster.pid
postgres -D \$DATA -h \$ADDRESS -k /tmp -c shared_buffers=8MB -c max_connections=40 \${OPTIONS-}
'''
END
}

# play_crash SEED ARGUMENTS...: 25 images of `sim crash`, which may take some later seeds for further runs.
play_crash() {
  simulate crash --json --data db --read "$prefix" --images 25 --seed $(($1 * 1000)) "${@:2}"
  jq -r 'if .report.findings == [] then .verdict else .report.findings | map("\(.kind): \(.symptom)") | sort | join("; ") end' result.json
}
