# A short sweep that knows the state of the nights, and leaves it as it is. kubernetes.sh sets its name and its image.
apiVersion: batch/v1
kind: Job
metadata:
  name: sweep-pull-request
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 86400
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
              own=pull-requests/$(uname -n)
              mkdir -p state
              sim sweep --state "$own" --from state --time-limit 300 --max-failures 10 \
                --jobs 4 --memory-limit 1024 --excuses "$EXCUSES" && rm -r "$own"
          env:
            - { name: EXCUSES, value: /etc/sim/excuses.txt }
          resources:
            requests: { cpu: "4", memory: 5Gi }
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: sweep-results }
