# shellcheck shell=bash
# What the scripts of this folder share. They run in the root of the project.

# Prints the patches in the order in which they are applied, as paths from the root.
patches() { sed 's,.*,tools/plants/&.patch,' tools/plants/series; }

# Prints the path of the patch that plants the bug of this name.
patch_of() {
  patches | grep -F "/$1.patch" || { echo "There is no planted bug $1: tools/plants/series lists them." >&2; return 2; }
}

# Makes a folder a repository of its own. Its HEAD is that of the project, and its index holds the files of the project as
# they are now, committed or not. The files in the folder stay as they are.
snapshot() {
  local root=$PWD copy=$1
  git init -q "$copy" 2>/dev/null
  # This fails if the project is no repository, or another user's. The copy then has no history.
  if git -C "$copy" fetch -q --update-shallow "$root" HEAD 2>/dev/null &&
    [ "$(git -C "$copy" rev-parse FETCH_HEAD)" != "$(git -C "$copy" rev-parse -q --verify HEAD)" ]; then
    git -C "$copy" update-ref --no-deref HEAD FETCH_HEAD
  fi
  # Git then names the function of each hunk, and `tools/plants/diagnose` asks it for the function of a bug.
  mkdir -p "$copy/.git/info"
  echo '*.rs diff=function' >"$copy/.git/info/attributes"
  git -C "$copy" config diff.function.xfuncname '^[^/]*(fn [a-z0-9_]+)[(<]'
  git -C "$copy" config diff.context 2
  git -C "$copy" read-tree --empty
  git --git-dir="$copy/.git" --work-tree="$root" add -A
}
