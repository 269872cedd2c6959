# shellcheck shell=bash disable=SC2034,SC2154
# SERIALIZABLE allows a cycle of transactions that insert and update rows (Jepsen's report "PostgreSQL 12.3").
program=postgresql failing=12.3 repaired=15 symptom='^safety/.*G2-item'

fetch() { from_conda postgresql "$1"; }

play() {
  play_cluster "$1" 8 <<END
programs = ["postgres", "initdb"]
promise = "serializable"
client = { protocol = "postgres", workload = "list", sessions = 10, rate = 200 }
$(postgres_node)
END
}
