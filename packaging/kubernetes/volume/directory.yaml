# Makes the directory among the locks, once for all hosts.
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-directory-default
  namespace: holdfast
spec:
  ttlSecondsAfterFinished: 300
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
      - name: mkdir
        image: holdfast
        command: [sh, -euc]
        # Everybody in the namespace may lock, as whatever user; nobody may remove a file of another.
        args:
        - |
          until cd /holdfast/locks/.holdfast 2>/dev/null; do sleep 1; done
          cd /holdfast/locks
          [ -d default ] || mkdir --mode 1777 default
          chmod u+r default # This makes an implicit directory permanent.
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: holdfast, mountPath: /holdfast, readOnly: true, mountPropagation: HostToContainer}
      volumes:
      - name: holdfast
        hostPath: {path: /var/lib/holdfast-mounts, type: Directory}
