# Three members in one namespace, spread over zones, each with its own volume.
#   kubectl apply -f node/deploy/kubernetes/meridian.yaml
#
# Before that, create the secret `meridian-tls` with the keys ca.crt, tls.crt and tls.key, for example with cert-manager. The
# certificate is used as a server and as a client, and names every member: meridian, meridian-0.meridian-peers,
# meridian-1.meridian-peers, meridian-2.meridian-peers. Members read it again when it changes.
#
# Also create the key that encrypts the data, and keep a copy of it in a safe place (docs/encryption.md):
#   kubectl create secret generic meridian-encryption --from-literal=key=$(openssl rand -hex 32)
#
# Members run in production mode: requests without a proven identity are rejected. MERIDIAN_INITIAL_ADMIN names the first
# administrator. Without it the member that leads first leaves a token, valid for a day; the image has no shell, so:
#   kubectl exec meridian-0 -- meridian auth bootstrap-token        (or meridian-1, meridian-2)
#
# Commands in a pod find the cluster by themselves:
#   kubectl exec meridian-0 -- meridian --token TOKEN member list
apiVersion: v1
kind: Service
metadata:
  name: meridian-peers
  labels:
    app.kubernetes.io/name: meridian
spec:
  # Headless: every member has a name of its own, known before it is ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: meridian
  ports:
    - name: peer
      port: 2380
      targetPort: peer
    - name: client
      port: 2379
      targetPort: client
---
apiVersion: v1
kind: Service
metadata:
  name: meridian
  labels:
    app.kubernetes.io/name: meridian
spec:
  selector:
    app.kubernetes.io/name: meridian
  ports:
    - name: client
      port: 2379
      targetPort: client
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meridian
spec:
  # Two of three must stay: a drain takes members one at a time.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: meridian
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meridian
  labels:
    app.kubernetes.io/name: meridian
spec:
  serviceName: meridian-peers
  replicas: 3
  # All at once on the first start: a member alone has no quorum and would never be ready.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: meridian
  template:
    metadata:
      labels:
        app.kubernetes.io/name: meridian
      annotations:
        # The metrics port speaks plain HTTP; the client port does not.
        prometheus.io/scrape: "true"
        prometheus.io/scheme: http
        prometheus.io/port: "2381"
        prometheus.io/path: /metrics
    spec:
      # Leadership is handed over on SIGTERM; then open streams end.
      terminationGracePeriodSeconds: 30
      # Kubernetes would set MERIDIAN_PORT and others for the service `meridian`.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Once is enough: for a large volume it takes minutes.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  app.kubernetes.io/name: meridian
              topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/region
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: meridian
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: meridian
      containers:
        - name: meridian
          image: meridian:0.1.1
          args: ["server"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MERIDIAN_NAME
              value: $(POD_NAME)
            # Kubernetes copies these labels from the node since version 1.35, and since 1.33 with the feature gate
            # PodTopologyLabelsAdmission. Before that both are empty: see docs/regions.md.
            - name: MERIDIAN_REGION
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/region']
            - name: MERIDIAN_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: MERIDIAN_DATA_DIR
              value: /var/lib/meridian/data
            - name: MERIDIAN_LISTEN_CLIENT_URLS
              value: https://0.0.0.0:2379
            - name: MERIDIAN_ADVERTISE_CLIENT_URLS
              value: https://$(POD_NAME).meridian-peers:2379
            - name: MERIDIAN_LISTEN_METRICS_URLS
              value: http://0.0.0.0:2381
            - name: MERIDIAN_LISTEN_PEER_URLS
              value: https://0.0.0.0:2380
            - name: MERIDIAN_INITIAL_ADVERTISE_PEER_URLS
              value: https://$(POD_NAME).meridian-peers:2380
            - name: MERIDIAN_INITIAL_CLUSTER
              value: meridian-0=https://meridian-0.meridian-peers:2380,meridian-1=https://meridian-1.meridian-peers:2380,meridian-2=https://meridian-2.meridian-peers:2380
            - name: MERIDIAN_INITIAL_CLUSTER_STATE
              value: new
            - name: MERIDIAN_INITIAL_CLUSTER_TOKEN
              value: meridian
            - name: MERIDIAN_MODE
              value: production
            # The first administrator: whoever has a client certificate with this SPIFFE ID. Without effect once there are
            # users or roles.
            - name: MERIDIAN_INITIAL_ADMIN
              value: spiffe://cluster.local/ns/meridian/sa/admin
            - name: MERIDIAN_CERT_FILE
              value: /etc/meridian/tls/tls.crt
            - name: MERIDIAN_KEY_FILE
              value: /etc/meridian/tls/tls.key
            - name: MERIDIAN_TRUSTED_CA_FILE
              value: /etc/meridian/tls/ca.crt
            - name: MERIDIAN_PEER_CERT_FILE
              value: /etc/meridian/tls/tls.crt
            - name: MERIDIAN_PEER_KEY_FILE
              value: /etc/meridian/tls/tls.key
            - name: MERIDIAN_PEER_TRUSTED_CA_FILE
              value: /etc/meridian/tls/ca.crt
            - name: MERIDIAN_ENCRYPTION_KEY_FILE
              value: /etc/meridian/encryption/key
            # For `kubectl exec POD -- meridian ...`.
            - name: MERIDIAN_ENDPOINTS
              value: https://$(POD_NAME).meridian-peers:2379
            - name: MERIDIAN_CACERT
              value: /etc/meridian/tls/ca.crt
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # The metrics port answers without a certificate, and when the client port has no connection left.
          #
          # A member answers once it has recovered its data, which takes minutes for a large store. Killing it would start the
          # recovery again, so it has a day.
          startupProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 5
            failureThreshold: 17280
          # Looks at this member alone: restarting one that has lost its quorum does not help.
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            failureThreshold: 6
          # A client could write through this member.
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            failureThreshold: 3
          resources:
            requests:
              cpu: "1"
              memory: 1Gi
            limits:
              memory: 4Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /var/lib/meridian
            - name: tls
              mountPath: /etc/meridian/tls
              readOnly: true
            - name: encryption
              mountPath: /etc/meridian/encryption
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: meridian-tls
            defaultMode: 0440
        - name: encryption
          secret:
            secretName: meridian-encryption
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 20Gi
