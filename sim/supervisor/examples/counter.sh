#!/bin/sh
# A counter in a file, which each step replaces by a rename. Without `sync` as the second argument, it has a classic mistake.
#
#   sim crash --data db --check './counter.sh check' -- ./counter.sh write
set -e
if [ "$1" = write ]; then
  for number in 1 2 3; do
    echo $number >db/new
    [ "$2" != sync ] || sync db/new
    mv db/new db/counter
    sync db/counter db
    echo $number
  done
else
  acknowledged=$(tail -n 1) found=0
  [ ! -e db/counter ] || read -r found <db/counter || { echo "the counter is empty"; exit 11; }
  [ "$found" -ge "${acknowledged:-0}" ] || { echo "the counter is $found, and was $acknowledged"; exit 10; }
fi
