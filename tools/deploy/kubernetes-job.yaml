# One pod for each shard. Set the image (it needs `sim` and `sh`) and the claim of a volume that all pods can write.
apiVersion: batch/v1
kind: Job
metadata:
  name: sweep
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 16
  backoffLimitPerIndex: 3
  # Fails the job if a pod never starts.
  activeDeadlineSeconds: 86400
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: sim
          image: registry.example.org/orrery-sim:latest
          command: [sh, -c]
          args:
            # A pod fails only if it writes no results; the merge judges them. The results of an earlier sweep are removed first.
            - >-
              cd "$RESULTS" &&
              rm -f "shard-$JOB_COMPLETION_INDEX.json" &&
              { sim sweep --seeds "$SEEDS" --shard "$((JOB_COMPLETION_INDEX + 1))/16" --jobs 4
              --out "shard-$JOB_COMPLETION_INDEX.json" ||
              test -s "shard-$JOB_COMPLETION_INDEX.json"; }
          env:
            - { name: SEEDS, value: "0..100000" }
            - { name: RESULTS, value: /results }
          resources:
            requests: { cpu: "4", memory: 1Gi }
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: sweep-results }
