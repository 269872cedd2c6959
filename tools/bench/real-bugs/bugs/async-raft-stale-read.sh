# shellcheck shell=bash disable=SC2034,SC2154
# A leader asks one node too few before it answers a read (repaired in the fork openraft, by its commit d60f1e85).
program=async-raft failing=0.6.1 repaired=patched symptom='stale-read'

# openraft 0.6.4 needs a nightly compiler of 2022. So the repaired release is 0.6.1 with the right quorum. It still loses
# writes in some seeds, because a change of the leader can leave entries unapplied, which is another bug.
fetch() {
  local options=()
  cp -r "$root/tools/bench/real-bugs/async-raft" "$prefix"
  if [[ $1 = patched ]]; then
    cp -r "$(cargo metadata --quiet --format-version 1 --manifest-path "$prefix/Cargo.toml" |
      jq -r '.packages[] | select(.name == "async-raft").manifest_path | rtrimstr("/Cargo.toml")')" "$prefix/library"
    sed -i 's|let c0_needed: usize = if |let c0_needed = len_members / 2 + 1; let _ = if |' "$prefix/library/src/core/client.rs"
    sed -i '1i #![allow(warnings)]' "$prefix/library/src/lib.rs"
    options=(--config "patch.crates-io.async-raft.path = '$prefix/library'")
  fi
  cargo build --quiet --manifest-path "$prefix/Cargo.toml" --target-dir "$store/build" "${options[@]}"
  install -D "$store/build/debug/raft-set" "$prefix/bin/raft-set"
}

# Its log is in memory, so no fault may end a process.
play() {
  play_cluster "$1" 4 <<'END'
programs = ["raft-set"]
promise = "linearizable"
faults = ["partition", "pause", "reset", "slow-network", "starve", "clock"]
client = { protocol = "redis", workload = "set", reads = "any" }
node = [{ count = 3, start = "raft-set" }]
END
}
