# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: gtstore
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
spec:
  selector: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
  ports:
    - {name: native, port: 7401}
    - {name: https, port: 8401}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: sentinel, port: 26379}
---
# Gives each node its name.
apiVersion: v1
kind: Service
metadata:
  name: gtstore-nodes
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
spec:
  clusterIP: None
  # A node becomes ready only after the others have reached it.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
  ports: [{name: native, port: 7401}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gtstore
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gtstore
  labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
spec:
  serviceName: gtstore-nodes
  replicas: 5
  # OrderedReady would create no later pod while an earlier one has lost its quorum. Updates still go one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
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
      # The copies of a key can be kept apart only if the nodes are on at least three machines.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: gtstore, app.kubernetes.io/component: node}
      containers:
        - name: node
          image: gtstore
          imagePullPolicy: IfNotPresent
          command: [gtstore-storage]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: GTSTORE_NODE_HOST, value: "$(POD).gtstore-nodes.$(NAMESPACE).svc"}
            # The copies of a key go to different machines.
            - {name: GTSTORE_NODE_MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            # This puts the Service's names into the certificate.
            - {name: GTSTORE_NODE_HTTP_HOST, value: "gtstore,gtstore.$(NAMESPACE),gtstore.$(NAMESPACE).svc,gtstore.$(NAMESPACE).svc.cluster.local"}
            - name: GTSTORE_NODE_MANAGER
              value: "gtstore-manager-0.gtstore-manager.$(NAMESPACE).svc,\
                gtstore-manager-1.gtstore-manager.$(NAMESPACE).svc,\
                gtstore-manager-2.gtstore-manager.$(NAMESPACE).svc"
            - {name: GTSTORE_NODE_SENTINEL, value: "0.0.0.0:26379"}
            - {name: GTSTORE_NODE_TLS, value: /data/tls}
            - {name: GTSTORE_NODE_INVITATION_FILE, value: /invitation/nodes}
          ports:
            - {name: native, containerPort: 7401}
            - {name: https, containerPort: 8401}
            - {name: redis, containerPort: 7379}
            - {name: sentinel, containerPort: 26379}
          # Unlike /readyz, it holds up a drain while a node is out of disk space or memory.
          readinessProbe: {httpGet: {path: /readyz/drain, port: https}, periodSeconds: 2, timeoutSeconds: 2}
          # It is answered while the node reads its log back, so no startup probe is needed.
          livenessProbe: {httpGet: {path: /healthz, port: https}, timeoutSeconds: 5, failureThreshold: 6}
          # The Service still sends new connections for a moment after the pod's deletion, so SIGTERM is put off.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            # The node keeps its keys, its cache and its clients' buffers within this limit.
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invitation, mountPath: /invitation, readOnly: true}
      volumes:
        # The pods wait until this Secret exists. A pod needs it again whenever its volume is empty.
        - name: invitation
          secret: {secretName: gtstore-invitation, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
