apiVersion: v1
kind: Service
metadata:
  name: gtstore-manager
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: manager}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: manager}
  ports:
    - {name: native, port: 7400}
    - {name: https, port: 8400}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gtstore-manager
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: manager}
spec:
  serviceName: gtstore-manager
  # A second one would be the manager of another cluster.
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: manager}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: manager}
    spec:
      automountServiceAccountToken: false
      # Otherwise each Service adds variables such as GTSTORE_MANAGER_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Makes the CA at the first start, and later only what is missing or has expired.
        - name: ca
          image: gtstore
          imagePullPolicy: IfNotPresent
          command: [gtstore, certs, init, /data/tls, --admin]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: data, mountPath: /data}]
      containers:
        - name: manager
          image: gtstore
          imagePullPolicy: IfNotPresent
          command: [gtstore-manager]
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: GTSTORE_MANAGER_HOST, value: "gtstore-manager.$(NAMESPACE).svc"}
            - {name: GTSTORE_MANAGER_TLS, value: /data/tls}
            # For `kubectl exec gtstore-manager-0 -- gtstore ...`.
            - {name: GTSTORE_TLS, value: /data/tls/admin}
          ports:
            - {name: native, containerPort: 7400}
            - {name: https, containerPort: 8400}
          # Not /readyz: nodes must reach the manager before the cluster serves.
          readinessProbe: {httpGet: {path: /healthz, port: https}, periodSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: https}, timeoutSeconds: 5, failureThreshold: 6}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
