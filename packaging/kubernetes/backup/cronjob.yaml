apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
          - name: backup
            image: holdfast
            command: [sh, -euc]
            args:
            # With --at-least, the alerts treat the backup as a scheduled job.  A failed run deletes no backup.
            - |
              cd /backups
              holdfast run --at-least 10s backups/kubernetes -- holdfast snapshot save "$(date -u +%F).db"
              rm -f $(ls *.db | head -n -14)
            env:
            - {name: HOLDFAST_TLS, value: /etc/holdfast/tls}
            - name: HOLDFAST_CLUSTER
              value: holdfast-nodes-1.holdfast.svc:7100,holdfast-nodes-2.holdfast.svc:7100,holdfast-nodes-3.holdfast.svc:7100
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
            resources:
              requests: {cpu: 50m, memory: 64Mi}
            volumeMounts:
            - {name: backups, mountPath: /backups}
            - {name: certificate, mountPath: /etc/holdfast/tls, readOnly: true}
          volumes:
          - name: backups
            persistentVolumeClaim: {claimName: holdfast-backups}
          - name: certificate
            secret: {secretName: holdfast-client, defaultMode: 0440}
