# The image of all pods.  If it is in a registry of yours: newName: registry.example.com/holdfast
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
- name: holdfast
  newTag: 2.0.0
