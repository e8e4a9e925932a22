apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: holdfast-mount
  namespace: holdfast
  labels:
    app.kubernetes.io/name: holdfast-mount
spec:
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: holdfast-mount
  # The new pod begins beside the old one, and takes its mount over.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: *labels
      annotations: # In a scale-down, the host's other pods need their locks until they have exited.
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
    spec:
      priorityClassName: system-node-critical # What uses the mount is ended, and evicted, before it.
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
      - operator: Exists # Pods can be on any host.
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      hostPID: true # The mount refuses a lock to a process that it cannot see, and thus could not stop.
      containers:
      - name: mount
        image: holdfast
        command:
        - sh
        - -euc
        - |
          case $POD_IP in *:*) set -- -o 'http=[::]:7200' "$@" ;; esac
          exec mount.holdfast --foreground --config /etc/holdfast/mount/mount.conf "$@"
        - mount.holdfast
        args: [-o, "host=:$(HOST)", /host/locks]
        env:
        - name: HOST
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: http, containerPort: 7200}
        # There is a mount, and a leader answers it.  No probe of life: a daemon that dies is replaced by itself, and what
        # ends this container ends the locks of its host.
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 2
          timeoutSeconds: 2
        securityContext:
          privileged: true # Kubernetes asks for it where a mount is to reach the host.
          runAsUser: 0
          readOnlyRootFilesystem: true
        resources: # Without a limit of the memory: who meets it loses the locks of its host.
          requests: {cpu: 250m, memory: 64Mi}
        volumeMounts:
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: sockets, mountPath: /run/holdfast}
        - {name: config, mountPath: /etc/holdfast/mount, readOnly: true}
        - {name: certificate, mountPath: /etc/holdfast/tls, readOnly: true}
      volumes:
      - name: host
        hostPath: {path: /var/lib/holdfast-mounts, type: DirectoryOrCreate}
      - name: sockets # For `holdfast` on the host.
        hostPath: {path: /run/holdfast, type: DirectoryOrCreate}
      - name: config
        configMap: {name: holdfast-mount}
      - name: certificate
        secret: {secretName: holdfast-mount, defaultMode: 0400}
