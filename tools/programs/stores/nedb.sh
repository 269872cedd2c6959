# shellcheck shell=bash disable=SC2034
# NeDB, a document store that is written in JavaScript, on Node.js.
version=4.1.2

fetch() {
  from_conda nodejs 26.10.0
  from_npm @seald-io/nedb "$1"
}

client() { NODE_PATH=$PREFIX/node_modules node clients/nedb.cjs "$1"; }
write() { client write; }
dump() { client dump; }
