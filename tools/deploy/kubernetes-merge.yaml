# Merges what the pods of kubernetes-job.yaml have left. Its exit code is that of the whole sweep.
apiVersion: batch/v1
kind: Job
metadata:
  name: sweep-merge
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: sim
          image: registry.example.org/orrery-sim:latest
          command: [sh, -c]
          args:
            - >-
              cd "$RESULTS" && exec sim merge shard-*.json --out sweep.json --junit junit.xml
          env:
            - { name: RESULTS, value: /results }
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: sweep-results }
