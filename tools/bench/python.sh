# Installs pinned packages of Python under target/, unless they are there. The caller sets `root`, and gets `python`.
# shellcheck shell=bash
python=${root:?}/target/python/bin/python

install_packages() { # a file of requirements
  local installed=$root/target/python/${1##*/}
  cmp -s "$1" "$installed" && return
  [ -x "${python%python}pip" ] || python3 -m venv "$root/target/python" >&2
  "$python" -m pip install --quiet --disable-pip-version-check --requirement "$1" >&2
  cp "$1" "$installed"
}
