# A pod with the backups' volume, for `kubectl exec`. Scale it to 1 to list or restore backups, and back to 0
# afterwards, since only one machine can mount the volume.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gtstore-backup
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: backup-shell}
spec:
  replicas: 0
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: backup-shell}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: backup-shell}
    spec:
      terminationGracePeriodSeconds: 1
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: gtstore-backup}}
        # Only the CA's certificate, and not its key.
        - {name: ca, secret: {secretName: gtstore-ca, items: [{key: ca.pem, path: ca.pem}]}}
      containers:
        - name: backup
          image: gtstore
          imagePullPolicy: IfNotPresent
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: data, mountPath: /data}, {name: ca, mountPath: /ca, readOnly: true}]
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - name: GTSTORE_MANAGER
              value: "gtstore-manager-0.gtstore-manager.$(NAMESPACE).svc,\
                gtstore-manager-1.gtstore-manager.$(NAMESPACE).svc,\
                gtstore-manager-2.gtstore-manager.$(NAMESPACE).svc"
            - {name: GTSTORE_TLS, value: /ca}
          # The image has no `sleep`, so a shell waits for input that never comes.
          command: [sh]
          stdin: true
