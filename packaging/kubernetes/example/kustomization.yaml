# A cluster of your own.  Copy this folder within packaging/kubernetes, change the copy, and apply that:
#
#   cp -r packaging/kubernetes/example packaging/kubernetes/production
#   kubectl apply -k packaging/kubernetes/production
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../nodes
- ../gateway
- ../mount
- ../backup
components:
- ../monitoring # Needs the Prometheus Operator.
images:
- name: holdfast
  newName: registry.example.com/holdfast
  newTag: 2.0.0
# Who may lock what: holdfast-policy(5).
configMapGenerator:
- name: holdfast-gateway
  namespace: holdfast
  behavior: merge
  files:
  - policy.json
patches:
# Each lock waits for a write to these disks.
- target: {kind: StatefulSet, name: holdfast}
  patch: |
    - {op: add, path: /spec/volumeClaimTemplates/0/spec/storageClassName, value: fast}
- target: {kind: HorizontalPodAutoscaler, name: holdfast-gateway}
  patch: |
    - {op: replace, path: /spec/minReplicas, value: 3}
