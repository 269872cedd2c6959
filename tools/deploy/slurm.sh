#!/bin/sh
# Sweeps on a Slurm cluster: an array job with a task for each shard, and a job that merges what they found.
#
#   tools/deploy/slurm.sh SECONDS SHARDS DIR [sbatch options...]     plays new seeds, and remembers them in DIR/state
#   tools/deploy/slurm.sh --pull-request SECONDS SHARDS DIR [...]    works on a copy of the state, and ends after a few failures
#   tools/deploy/slurm.sh A..B SHARDS DIR [...]                      plays these seeds without a state, and writes DIR/sweep.json
#
# `sim` must be in the PATH, and DIR on a file system that all machines share. Waits for the end; the exit code is that
# of the whole sweep.
set -eu
options="" is_pull_request=false
if [ "${1:-}" = --pull-request ]; then
  options="--max-failures 10" is_pull_request=true
  shift
fi
extent=$1 shards=$2 dir=$3
shift 3
mkdir -p "$dir"
if $is_pull_request; then
  copy=$(mktemp -d "$dir/pull-request.XXXXXX")
  if [ -d "$dir/state" ]; then cp -R "$dir/state" "$copy"; fi
  dir=$copy
fi
case $extent in
  *..*)
    options="$options --seeds $extent --out shard-\$shard.json"
    merge="sim merge shard-*.json --out sweep.json --junit junit.xml"
    ;;
  *)
    mkdir -p "$dir/state"
    cp "$(dirname "$0")/excuses.txt" "$dir"
    options="${options:---shrink} --time-limit $extent --state shards/\$shard --from state --excuses excuses.txt"
    # An old shard would hide that it has not run in the next night.
    merge="sim merge --state state shards/* --excuses excuses.txt --junit junit.xml
      code=\$?
      case \$code in [013-7]) rm -r shards ;; esac
      exit \$code"
    ;;
esac
cd "$dir"
echo "sweeping in $PWD" >&2

array=$(sbatch --parsable --job-name=sweep --array="1-$shards" --output=shard-%a.log "$@" <<END
#!/bin/sh
shard=\$SLURM_ARRAY_TASK_ID
exec sim sweep --shard "\$shard/$shards" --jobs "\${SLURM_CPUS_PER_TASK:-1}" $options
END
)
code=0
sbatch --wait --job-name=sweep-merge --dependency="afterany:${array%%;*}" --output=merge.log <<END || code=$?
#!/bin/sh
$merge
END
cat merge.log
exit "$code"
