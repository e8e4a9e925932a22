apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources:
- cronjob.yaml
components:
- ../image
labels:
- includeTemplates: true
  pairs:
    app.kubernetes.io/part-of: holdfast
