# shellcheck shell=bash disable=SC2034,SC2154
# A node that was paused answers a read with old data (etcd's issue 20418). The release that passes is older than the bug.
program=etcd failing=3.4.23 repaired=3.4.16 symptom='^safety/'

fetch() { fetch_etcd "$1"; }

play() { etcd_cluster | play_cluster "$1" 2; }
