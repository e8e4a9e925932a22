apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: &labels
    app.kubernetes.io/name: holdfast
spec:
  serviceName: holdfast-nodes
  replicas: 3
  ordinals: {start: 1} # At first a pod's number is the id of its node.
  podManagementPolicy: Parallel # The first nodes wait for each other.
  minReadySeconds: 5
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
      annotations:
        kubectl.kubernetes.io/default-container: holdfastd
    spec:
      priorityClassName: holdfast
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 3600 # See preStop.
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: *labels}
      - topologyKey: kubernetes.io/hostname # A drained node waits for a free host.  A single host runs all three.
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        labelSelector: {matchLabels: *labels}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
      # All pods are made alike, so each could read the keys of all nodes.  This container gives its node the one that
      # is its own, and the new one when that was renewed; and the id that the certificate names.
      - name: certificate
        image: holdfast
        restartPolicy: Always
        command: [sh, -euc]
        args:
        - |
          trap 'exit 0' TERM
          umask 077
          cd /run/holdfast
          while :; do
              if ! diff -r "/certificates/$POD" tls >/dev/null 2>&1; then
                  new=$(mktemp -d new.XXXXXX)
                  cp -L "/certificates/$POD"/* "$new/"
                  openssl x509 -in "$new/tls.crt" -noout -ext subjectAltName |
                      sed -n 's,.*holdfast:node/\([0-9]*\).*,\1,p' >next.id
                  mv next.id id
                  old=$(readlink tls || true)
                  ln -sfn "$new" next
                  mv -T next tls
                  [ -z "$old" ] || rm -r "$old"
              fi
              sleep 10 & wait
          done
        env:
        - name: POD
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        startupProbe:
          exec: {command: [test, -e, /run/holdfast/tls/tls.key]}
          periodSeconds: 1
          failureThreshold: 60
        securityContext: &unprivileged
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 5m, memory: 8Mi}
          limits: {memory: 32Mi}
        volumeMounts:
        - {name: certificates, mountPath: /certificates, readOnly: true}
        - {name: own-certificate, mountPath: /run/holdfast}
      containers:
      - name: holdfastd
        image: holdfast
        command: [sh, -euc]
        args:
        # Nodes with empty volumes found a cluster, but only in the first day: later they would be a second one, beside
        # locks that are still held.  They wait to be added then, as does a node in the place of one that was lost.
        - |
          id=$(cat /run/holdfast/id)
          if [ "$id" != "$POD" ]; then
              own=holdfast-nodes-$POD.holdfast.svc
              set -- --join --member "$id=$own:7000,$own:7100"
          elif [ "$(date +%s)" -ge "${FOUND_UNTIL:-0}" ]; then
              set -- --join
          fi
          case $POD_IP in
          *:*) set -- "$@" --listen '[::]:7000,[::]:7100' --http '[::]:7200' ;;
          *) set -- "$@" --listen 0.0.0.0:7000,0.0.0.0:7100 ;;
          esac
          exec holdfastd --config /etc/holdfast/node.conf --id "$id" "$@"
        - holdfastd
        env:
        - name: POD
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: FOUND_UNTIL
          valueFrom: {configMapKeyRef: {name: holdfast-founding, key: until, optional: true}}
        # For `kubectl exec holdfast-1 -- holdfast ...`.
        - {name: HOLDFAST_TLS, value: /run/holdfast/tls}
        - {name: HOLDFAST_CLUSTER, value: "127.0.0.1:7100"}
        ports:
        - {name: raft, containerPort: 7000}
        - {name: client, containerPort: 7100}
        - {name: http, containerPort: 7200}
        # A node that reads a large table, or waits for the others, is alive.
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          failureThreshold: 300
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 2
          timeoutSeconds: 2
        lifecycle:
          # An update takes the highest node first, even if another one is down.  So a node stays until the others are a
          # majority without it; then it hands leadership over and stops.  Those that all stop at once see one another.
          preStop:
            exec:
              command:
              - sh
              - -uc
              - |
                n=0
                until holdfast member check "$(cat /run/holdfast/id)" --timeout 3s; do
                    [ $? = 1 ] && n=0 || n=$((n + 1))
                    [ "$n" -lt 5 ] || break # There is no majority that could be lost.
                    sleep 2
                done
                sleep 3
        securityContext: *unprivileged
        resources: # Without a limit of the CPU: a leader that is held up loses its place.
          requests: {cpu: 250m, memory: 256Mi}
          limits: {memory: 2Gi}
        volumeMounts:
        - {name: data, mountPath: /var/lib/holdfast}
        - {name: config, mountPath: /etc/holdfast, readOnly: true}
        - {name: own-certificate, mountPath: /run/holdfast, readOnly: true}
      volumes:
      - name: config
        configMap: {name: holdfast-node}
      - name: own-certificate
        emptyDir: {medium: Memory, sizeLimit: 1Mi}
      - name: certificates
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: holdfast-node-1
              items:
              - {key: ca.crt, path: 1/ca.crt}
              - {key: tls.crt, path: 1/tls.crt}
              - {key: tls.key, path: 1/tls.key}
          - secret:
              name: holdfast-node-2
              items:
              - {key: ca.crt, path: 2/ca.crt}
              - {key: tls.crt, path: 2/tls.crt}
              - {key: tls.key, path: 2/tls.key}
          - secret:
              name: holdfast-node-3
              items:
              - {key: ca.crt, path: 3/ca.crt}
              - {key: tls.crt, path: 3/tls.crt}
              - {key: tls.key, path: 3/tls.key}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Gi}
