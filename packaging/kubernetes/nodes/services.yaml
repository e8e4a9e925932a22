# The names of the nodes' pods.  A cluster from before version 0.8.0 has recorded them as its members' addresses.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels:
    app.kubernetes.io/name: holdfast
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: holdfast
  ports:
  - {name: raft, port: 7000, targetPort: raft}
  - {name: client, port: 7100, targetPort: client}
  - {name: http, port: 7200, targetPort: http}
---
# Each node's own address survives a restart of its pod, so no client waits for a DNS cache.  The nodes must reach each
# other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes-1
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: holdfast-1}
  ports: [{name: raft, port: 7000}, {name: client, port: 7100}]
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes-2
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: holdfast-2}
  ports: [{name: raft, port: 7000}, {name: client, port: 7100}]
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes-3
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: holdfast-3}
  ports: [{name: raft, port: 7000}, {name: client, port: 7100}]
