apiVersion: batch/v1
kind: CronJob
metadata:
  name: gtstore-backup
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: backup}
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A partial run fails the job. Each further attempt would add another, and displace an older run.
      backoffLimit: 1
      # A job that hangs must not prevent the next night's.
      activeDeadlineSeconds: 82800
      template:
        metadata:
          labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: backup}
        spec:
          restartPolicy: Never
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
                - {name: GTSTORE_TOKEN, valueFrom: {secretKeyRef: {name: gtstore-backup, key: token}}}
                # The number of runs that are kept of each cluster.
                - {name: KEEP, value: "14"}
              # The last line is not reached after a partial run or on a full disk, so old runs are also removed first.
              command:
                - sh
                - -ec
                - |
                  [ ! -d runs ] || gtstore backup prune runs --keep "$KEEP" || true
                  gtstore backup create runs --users
                  gtstore backup prune runs --keep "$KEEP"
