apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-gateway
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-gateway
  labels:
    app.kubernetes.io/name: holdfast-gateway
spec:
  selector:
    matchLabels: &selector
      app.kubernetes.io/name: holdfast-gateway
      track: stable
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  minReadySeconds: 5
  template:
    metadata:
      labels: *selector
    spec:
      priorityClassName: holdfast
      serviceAccountName: holdfast-gateway # It may do nothing but read the keys of access tokens.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: *selector}
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: *selector}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: holdfast-gateway
        image: holdfast
        command: [sh, -euc]
        args:
        # Each provider of Kubernetes has another name for the issuer of its tokens.  The gateway's own token has it.
        - |
          config=/etc/holdfast/gateway/gateway.conf
          if ! grep -q '^ *issuer[ =]' $config; then
              token=$(cut -d. -f2 /var/run/secrets/kubernetes.io/serviceaccount/token)
              claims=$(echo "$token" | basenc --base64url --decode 2>/dev/null || true)
              set -- --issuer "$(echo "$claims" | sed 's/.*"iss":"\([^"]*\)".*/\1/')"
          fi
          case $POD_IP in *:*) set -- "$@" --listen '[::]:8443' ;; esac
          exec holdfast-gateway --config $config "$@"
        - holdfast-gateway
        env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: https, containerPort: 8443}
        startupProbe:
          httpGet: {path: /healthz, port: https, scheme: HTTPS}
          periodSeconds: 1
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: https, scheme: HTTPS}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: https, scheme: HTTPS}
          periodSeconds: 2
          timeoutSeconds: 2
        lifecycle: # Until no Service sends it new connections.
          preStop: {exec: {command: [sleep, "5"]}}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 250m, memory: 64Mi}
          limits: {memory: 512Mi}
        volumeMounts:
        - {name: config, mountPath: /etc/holdfast/gateway, readOnly: true}
        - {name: certificate, mountPath: /etc/holdfast/tls, readOnly: true}
      volumes:
      - name: config
        configMap: {name: holdfast-gateway}
      - name: certificate
        secret: {secretName: holdfast-gateway, defaultMode: 0440}
