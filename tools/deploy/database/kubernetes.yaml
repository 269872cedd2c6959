# A cluster of three nodes. docs/database/deploying.md says what it needs, and how to operate it.

# Gives each pod a name for its peers. A pod is ready only after it has reached them, so the names must not wait for that.
apiVersion: v1
kind: Service
metadata:
  name: orrery-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: orrery }
  ports:
    - { name: peers, port: 7001, targetPort: peers }
---
# For clients. Every ready node takes reads and writes.
apiVersion: v1
kind: Service
metadata:
  name: orrery
spec:
  selector: { app.kubernetes.io/name: orrery }
  ports:
    - { name: sql, port: 5433, targetPort: sql }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orrery
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: orrery }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orrery
spec:
  serviceName: orrery-peers
  replicas: 3
  # After a stop of all pods, the first one is ready only once a second one runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: orrery }
  template:
    metadata:
      labels: { app.kubernetes.io/name: orrery }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: orrery }
      containers:
        - name: orrery
          image: registry.example.com/orrery:0.1.0
          # A pod with an empty volume joins the others. Were pod 0 always to found a cluster, it would serve a second, empty
          # database after the loss of its volume. So it founds one only while it is named as the founder and no peer answers.
          command:
            - sh
            - -euc
            - |
              founder=${FOUNDER:-}
              for peer in $PEERS; do
                [ "$peer" != "$ORRERY_PEER_ADVERTISE" ] || continue
                set -- "$@" --join "$peer"
                if [ "$founder" = "$POD" ] && orrery status "$peer" --certificates "$ORRERY_CERTIFICATES" >/dev/null 2>&1; then
                  founder=
                fi
              done
              [ "$founder" != "$POD" ] || orrery init "$ORRERY_DATA" >&2
              exec orrery serve "$@"
          env:
            - name: POD
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: FOUNDER
              valueFrom:
                configMapKeyRef: { name: orrery-founder, key: pod, optional: true }
            - { name: PEERS, value: "orrery-0.orrery-peers:7001 orrery-1.orrery-peers:7001 orrery-2.orrery-peers:7001" }
            - { name: ORRERY_DATA, value: /var/lib/orrery/data }
            - { name: ORRERY_LISTEN, value: "0.0.0.0:5433" }
            - { name: ORRERY_PEER_LISTEN, value: "0.0.0.0:7001" }
            - { name: ORRERY_PEER_ADVERTISE, value: "$(POD).orrery-peers:7001" }
            - { name: ORRERY_METRICS_LISTEN, value: "0.0.0.0:9187" }
            - { name: ORRERY_CERTIFICATES, value: /etc/orrery }
            - { name: ORRERY_REQUIRE_TLS, value: "on" }
            - { name: ORRERY_INITIAL_PASSWORD_FILE, value: /etc/orrery/password }
            - { name: ORRERY_LOG_FORMAT, value: json }
            - { name: ORRERY_LOG_LEVEL, value: info }
          ports:
            - { name: sql, containerPort: 5433 }
            - { name: peers, containerPort: 7001 }
            - { name: metrics, containerPort: 9187 }
          # /health needs no quorum, so a partition restarts no pod.
          startupProbe:
            httpGet: { path: /health, port: metrics }
            timeoutSeconds: 6
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /health, port: metrics }
            timeoutSeconds: 6
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            timeoutSeconds: 6
            periodSeconds: 2
            failureThreshold: 3
          resources:
            requests: { cpu: "1", memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/orrery }
            - { name: secrets, mountPath: /etc/orrery, readOnly: true }
      volumes:
        - name: secrets
          # The mode is 0440.
          secret: { secretName: orrery, defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
