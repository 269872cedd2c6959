#!/bin/sh
# Sweeps on Kubernetes: runs the job with a pod for each shard (kubernetes-job.yaml), then the job that merges their results
# (kubernetes-merge.yaml). Prints the summary, and exits with the exit code of the whole sweep.
#
#   tools/deploy/kubernetes.sh [kubectl options...]       for example: tools/deploy/kubernetes.sh --namespace=sweeps
set -eu
cd "$(dirname "$0")"

# run FILE JOB [kubectl options...]: runs a job, and returns when it is complete or has failed. `kubectl wait` waits for one of
# the two only.
run() {
  file=$1 job=$2 unanswered=0
  shift 2
  # `kubectl apply` would leave the finished job of an earlier sweep as it is.
  kubectl "$@" delete --ignore-not-found --cascade=foreground -f "$file"
  kubectl "$@" create -f "$file"
  while true; do
    if ended=$(kubectl "$@" get "job/$job" -o 'jsonpath={.status.conditions[?(@.status=="True")].type}'); then
      unanswered=0
      case " $ended " in *" Complete "* | *" Failed "*) return ;; esac
    else
      # The API server may be unavailable for a while.
      unanswered=$((unanswered + 1))
      if [ "$unanswered" -ge 30 ]; then echo "error: cannot get the status of job/$job" >&2; exit 2; fi
    fi
    sleep 10
  done
}

run kubernetes-job.yaml sweep "$@"
run kubernetes-merge.yaml sweep-merge "$@"
code=$(kubectl "$@" get pods --selector=batch.kubernetes.io/job-name=sweep-merge \
  -o 'jsonpath={.items[*].status.containerStatuses[*].state.terminated.exitCode}')
if [ -z "$code" ]; then echo "error: the merge did not run: see kubectl describe job/sweep-merge" >&2; exit 2; fi
kubectl "$@" logs job/sweep-merge
exit "$code"
