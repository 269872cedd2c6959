#!/bin/sh
# Sweeps on a Slurm cluster: an array job with a task for each shard, and a job that merges what they found into DIR/state.
#
#   tools/deploy/slurm.sh SECONDS|A..B SHARDS DIR [sbatch options...]       as in: tools/deploy/slurm.sh 3600 64 ~/sweep --cpus-per-task=4
#   tools/deploy/slurm.sh --pull-request SECONDS|A..B SHARDS DIR [...]      works on a copy of the state, and ends after a few failures
#
# `sim` must be in the PATH, and DIR on a file system that all machines share. Waits for the end; the exit code is that
# of the whole sweep.
set -eu
options=--shrink is_pull_request=false
if [ "${1:-}" = --pull-request ]; then
  options="--max-failures 10" is_pull_request=true
  shift
fi
extent=$1 shards=$2 dir=$3
shift 3
case $extent in
  *..*) options="$options --seeds $extent" ;;
  *) options="$options --time-limit $extent" ;;
esac
mkdir -p "$dir/state"
if $is_pull_request; then
  copy=$(mktemp -d "$dir/pull-request.XXXXXX")
  cp -R "$dir/state" "$copy"
  dir=$copy
fi
cp "$(dirname "$0")/excuses.txt" "$dir"
cd "$dir"
echo "sweeping in $PWD"

array=$(sbatch --parsable --job-name=sweep --array="1-$shards" --output=shard-%a.log "$@" <<END
#!/bin/sh
exec sim sweep --state "shards/\$SLURM_ARRAY_TASK_ID" --from state --shard "\$SLURM_ARRAY_TASK_ID/$shards" $options \
  --jobs "\${SLURM_CPUS_PER_TASK:-1}" --excuses excuses.txt
END
)
code=0
sbatch --wait --job-name=sweep-merge --dependency="afterany:${array%%;*}" --output=merge.log <<'END' || code=$?
#!/bin/sh
sim merge --state state shards/* --excuses excuses.txt --junit junit.xml
code=$?
# An old shard would hide that it has not run in the next night.
case $code in [013-7]) rm -r shards ;; esac
exit "$code"
END
cat merge.log
exit "$code"
