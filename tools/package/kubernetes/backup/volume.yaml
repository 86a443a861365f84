apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: gtstore-backup
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: backup}
spec:
  accessModes: [ReadWriteOnce]
  # It needs room for two whole backups, and for the changes of the other runs.
  resources: {requests: {storage: 30Gi}}
