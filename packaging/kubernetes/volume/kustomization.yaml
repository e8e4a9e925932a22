# For the namespace `default`.  The script ../claim applies it to any namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- volume.yaml
- directory.yaml
components:
- ../image
labels:
- includeTemplates: true
  pairs:
    app.kubernetes.io/part-of: holdfast
