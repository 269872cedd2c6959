# Each night, one pod for each shard. Set the image, and the claim of a volume that all pods can write.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: "0 1 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      completionMode: Indexed
      completions: 16
      parallelism: 16
      backoffLimitPerIndex: 3
      # Ends the job before the merge begins, also if a pod never starts.
      activeDeadlineSeconds: 9000
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: sim
              image: registry.example.org/orrery-sim:latest
              workingDir: /results
              command: [sh, -c]
              args:
                - |
                  shard=$((JOB_COMPLETION_INDEX + 1))
                  mkdir -p state
                  sim sweep --state "shards/$shard" --from state --shard "$shard/16" --time-limit 3600 \
                    --jobs 4 --memory-limit 1024 --shrink --excuses "$EXCUSES"
                  # The merge judges the failures. A pod is tried again only if its sweep could not run.
                  case $? in [013-7]) ;; *) exit 1 ;; esac
              env:
                - { name: EXCUSES, value: /etc/sim/excuses.txt }
              resources:
                requests: { cpu: "4", memory: 5Gi }
              volumeMounts:
                - { name: results, mountPath: /results }
          volumes:
            - name: results
              persistentVolumeClaim: { claimName: sweep-results }
