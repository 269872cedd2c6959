# shellcheck shell=bash disable=SC2034,SC2154
# A checkpoint repeats a sync that has failed, and trusts the second one (the release notes of PostgreSQL 10.7).
program=postgresql failing=10.6 repaired=11.3 symptom='^safety/'

fetch() { from_conda postgresql "$1"; }

# An operator asks for three checkpoints a second. The log needs no syncs, so dropped pages hit only the other files. With
# few rows in a page, most pages are written by one checkpoint, and never again.
play() {
  play_cluster "$1" 8 <<END
programs = ["postgres", "initdb", "psql"]
promise = "durable"
faults = ["power-loss", "dropped-pages"]
environment = { OPTIONS = "-c wal_sync_method=open_datasync" }
client = { protocol = "postgres", workload = "set" }
$(postgres_node 'while sleep 0.3; do psql -qX -h /tmp -U postgres -c "ALTER TABLE sim_set SET (fillfactor = 10)" -c CHECKPOINT || true; done')
END
}
