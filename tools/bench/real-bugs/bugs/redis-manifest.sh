# shellcheck shell=bash disable=SC2034,SC2154
# After a power loss, the manifest of the log names files that are missing (Redis's pull request 10737).
program=redis failing=7.0.0 repaired=7.0.4 symptom='does-not-start'

fetch() { from_conda redis-server "$1"; }

# With strict names, both releases can lose the whole directory of the log, which is another bug. 7.0.4 has only
# narrowed the window of this one, so some of its seeds fail too.
play() {
  cp "$root/sim/supervisor/examples/redis.sh" .
  play_crash "$1" --names strict --zero-tails off --allow lost --check './redis.sh check' -- ./redis.sh write
}
