apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast-node
  namespace: holdfast
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  podMetricsEndpoints:
  - port: http
    interval: 15s
    relabelings:
    - {targetLabel: job, replacement: holdfast-node}
    - {targetLabel: cluster, replacement: main} # Another name where one Prometheus watches several.
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast-mount
  namespace: holdfast
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast-mount}
  podMetricsEndpoints:
  - port: http
    interval: 15s
    relabelings:
    - {targetLabel: job, replacement: holdfast-mount}
    - {targetLabel: cluster, replacement: main}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast-gateway
  namespace: holdfast
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast-gateway}
  podTargetLabels: [track] # So that a canary can be compared with the others.
  podMetricsEndpoints:
  - port: https
    interval: 15s
    scheme: https
    tlsConfig:
      ca: {secret: {name: holdfast-gateway, key: ca.crt}}
      serverName: holdfast-gateway.holdfast.svc
    relabelings:
    - {targetLabel: job, replacement: holdfast-gateway}
    - {targetLabel: cluster, replacement: main}
