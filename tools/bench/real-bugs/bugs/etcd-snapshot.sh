# shellcheck shell=bash disable=SC2034,SC2154
# A node that crashes while it gets a snapshot does not start again (etcd's issue 10219, pull request 11888).
program=etcd failing=3.4.7 repaired=3.4.9 symptom='does-not-start'

fetch() { fetch_etcd "$1"; }

# The example, with frequent snapshots. A leader keeps 5,000 entries before its snapshot, but none after a restart.
play() { etcd_cluster | sed 's/^etcd /&--snapshot-count 5 /' | play_cluster "$1" 4; }
