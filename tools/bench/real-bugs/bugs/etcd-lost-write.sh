# shellcheck shell=bash disable=SC2034,SC2154
# A single node answers before it has written its log (etcd's issue 14370, repaired in 3.4.21).
program=etcd failing=3.4.16 repaired=3.4.23 symptom='^safety/'

fetch() { fetch_etcd "$1"; }

# The example, with one node.
play() { etcd_cluster | sed 's/^count = 3/count = 1/; s/,n2=.*//' | play_cluster "$1" 4; }
