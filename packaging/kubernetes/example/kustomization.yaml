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
components:
- ../monitoring # Needs the Prometheus Operator.
images:
- name: holdfast
  newName: registry.example.com/holdfast
  newTag: 0.8.0
# Who may lock what: holdfast-policy(5).
configMapGenerator:
- name: holdfast-gateway
  namespace: holdfast
  behavior: merge
  files:
  - policy.json
patches:
# Each node on a machine of its own, or not at all.  Disks that answer quickly make locks quick.
- target: {kind: StatefulSet, name: holdfast}
  patch: |
    - {op: replace, path: /spec/template/spec/topologySpreadConstraints/1/whenUnsatisfiable, value: DoNotSchedule}
    - {op: add, path: /spec/volumeClaimTemplates/0/spec/storageClassName, value: fast}
- target: {kind: HorizontalPodAutoscaler, name: holdfast-gateway}
  patch: |
    - {op: replace, path: /spec/minReplicas, value: 3}
