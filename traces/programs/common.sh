# shellcheck shell=bash
# What `record` and `check` share. The caller sets `root`.

# shellcheck source=tools/programs/install.sh
. "${root:?}/tools/programs/install.sh"
store=$(realpath -m "${STORE:-$root/target/programs}")
traces=$root/traces/programs

# for_each_trace FUNCTION [NAME...] takes all traces if none is named, and sets `scratch`.
for_each_trace() {
  local names=("${@:2}") name
  ((${#names[@]} > 0)) || mapfile -t names < <(basename --suffix .json "$traces"/*.json)
  for name in "${names[@]}"; do
    [[ -f $traces/$name.json ]] || die "there is no trace $traces/$name.json"
  done
  need jq
  find_simulator
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  for name in "${names[@]}"; do "$1" "$name"; done
}

fetch() { from_conda "${conda_package:?}" "$1"; }

# install_for NAME sets `prefix`.
install_for() {
  case $1 in
  postgres-*) conda_package=postgresql install_release postgres 18.6 ;;
  valkey-*) conda_package=valkey-server install_release valkey 9.1.0 ;;
  *) die "add the program of $1 to $traces/common.sh" ;;
  esac
}
