# shellcheck shell=bash disable=SC2034,SC2154
# A checkpoint repeats a sync that has failed, and trusts the second one (the release notes of PostgreSQL 10.7).
program=postgresql failing=10.6 repaired=11.3 symptom='^safety/'

fetch() { from_conda postgresql "$1"; }

# Checkpoints cannot be more frequent than this, so a run needs a minute to have some.
play() {
  play_cluster "$1" 8 <<'END'
programs = ["postgres", "initdb"]
promise = "durable"
duration = "70s"
faults = ["kill", "power-loss", "slow-disk", "disk-errors", "full-disk", "dropped-pages"]
client = { protocol = "postgres", workload = "set", sessions = 2, rate = 3 }

[[node]]
setup = "initdb --no-sync --auth trust --username postgres -D $DATA; echo host all all all trust >>$DATA/pg_hba.conf"
# A crash during the start can leave this file empty, and PostgreSQL then refuses to start.
start = "rm -f $DATA/postmaster.pid; postgres -D $DATA -h $ADDRESS -k /tmp -c shared_buffers=8MB -c max_connections=40 -c checkpoint_timeout=30s"
END
}
