# Adds one gateway of another version, with the policy and options of ../gateway.  An installation from an overlay needs
# ./start instead, which copies the running gateways.
#
#   kubectl apply -k packaging/kubernetes/canary
#   kubectl delete -k packaging/kubernetes/canary
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
nameSuffix: -canary
resources:
- ../gateway
images:
- name: .*holdfast
  newTag: 2.0.0 # The version to try.
patches:
- target: {kind: Deployment}
  patch: |
    - {op: add, path: /spec/replicas, value: 1}
    - {op: replace, path: /spec/selector/matchLabels/track, value: canary}
    - {op: replace, path: /spec/template/metadata/labels/track, value: canary}
# The rest is there, and is used by this one, too.
- target: {kind: "Service|ServiceAccount|HorizontalPodAutoscaler|PodDisruptionBudget|NetworkPolicy"}
  patch: |
    $patch: delete
    kind: any
    metadata: {name: any}
