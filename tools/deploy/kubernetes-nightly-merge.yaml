# Merges what the pods of kubernetes-nightly.yaml have left. Its exit code is that of the whole night.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly-merge
spec:
  schedule: "0 4 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 3600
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
                  sim merge --state state shards/* --excuses "$EXCUSES" --junit junit.xml
                  code=$?
                  # An old shard would hide that it has not run in the next night.
                  case $code in [013-7]) rm -r shards ;; esac
                  exit "$code"
              env:
                - { name: EXCUSES, value: /etc/sim/excuses.txt }
              volumeMounts:
                - { name: results, mountPath: /results }
          volumes:
            - name: results
              persistentVolumeClaim: { claimName: sweep-results }
