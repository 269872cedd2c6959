#!/bin/sh
# Sweeps on Kubernetes now. Waits for the end, prints the summary, and exits with the exit code of the whole sweep.
#
#   tools/deploy/kubernetes.sh [kubectl options...]                        the seeds that kubernetes-job.yaml names, without a state
#   tools/deploy/kubernetes.sh --nightly [kubectl options...]              the two jobs of a night, from their CronJobs
#   tools/deploy/kubernetes.sh --pull-request IMAGE [kubectl options...]   a short sweep of this image
set -eu
cd "$(dirname "$0")"

# Returns when $job is complete or has failed. `kubectl wait` waits for one of the two only.
await_job() {
  unanswered=0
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

if [ "${1:-}" = --pull-request ]; then
  image=${2:?the image is missing}
  shift 2
  # Each image has a job of its own, so that pull requests can run at once.
  job=sweep-pull-request-$(echo "$image" | cksum | cut -d ' ' -f 1)
  kubectl "$@" delete --ignore-not-found --cascade=foreground job "$job"
  sed "s|^  name: .*|  name: $job|; s|image: .*|image: $image|" kubernetes-pull-request.yaml | kubectl "$@" create -f -
  await_job "$@"
elif [ "${1:-}" = --nightly ]; then
  shift
  for job in nightly nightly-merge; do
    kubectl "$@" delete --ignore-not-found --cascade=foreground job "$job"
    kubectl "$@" create job --from="cronjob/$job" "$job"
    await_job "$@"
  done
else
  for file in kubernetes-job.yaml kubernetes-merge.yaml; do
    job=$(sed -n 's/^  name: //p' "$file")
    kubectl "$@" delete --ignore-not-found --cascade=foreground -f "$file"
    kubectl "$@" create -f "$file"
    await_job "$@"
  done
fi
code=$(kubectl "$@" get pods --selector="batch.kubernetes.io/job-name=$job" \
  -o 'jsonpath={.items[*].status.containerStatuses[*].state.terminated.exitCode}')
if [ -z "$code" ]; then echo "error: the job did not run: see kubectl describe job/$job" >&2; exit 2; fi
kubectl "$@" logs "job/$job"
exit "$code"
