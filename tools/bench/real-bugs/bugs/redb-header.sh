# shellcheck shell=bash disable=SC2034,SC2154
# After a power loss, the header has outlived the growth of the file (redb's commit fd82cedb).
program=redb failing=4.1.0 repaired=4.2.0 symptom='does-not-start'

fetch() {
  mkdir -p "$prefix/src"
  cp "$root/sim/kit/examples/redb/examples/files.rs" "$prefix/src/main.rs"
  printf '[workspace]\n[package]\nname = "files"\nedition = "2024"\n[dependencies]\nredb = "=%s"\n' "$1" >"$prefix/Cargo.toml"
  cargo install --quiet --debug --path "$prefix" --root "$prefix"
}

play() { play_crash "$1" --after-lines 1 --check 'files check' -- files write; }
