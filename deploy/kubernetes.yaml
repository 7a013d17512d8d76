# A cluster of three nodes. Its image comes from a registry of yours, whose name goes into "image:" below, or from the nodes
# of the cluster themselves:
#   docker build -f deploy/Dockerfile -t ringcore:local . && kind load docker-image ringcore:local
#   ringcore certs init --certs-dir certs
#   ringcore certs node --certs-dir certs --out node '*.ringcore.default.svc' ringcore-client ringcore-client.default.svc
#   kubectl create secret generic ringcore-tls --from-file=node
#   kubectl apply -f deploy/kubernetes.yaml
#   kubectl port-forward ringcore-0 7402      in another terminal, once the pods run
#   ringcore cluster init --certs-dir certs   once: until then the pods wait, and are not ready
# In another namespace, write its name in place of "default". A cert-manager secret works too; docs/operate/security.md says what the
# certificate must be. Nodes use a renewed secret without a restart.
#
# No pod founds a cluster by itself, so one that loses its volume cannot begin a second one. docs/operate/deploy.md says how
# to update, grow and shrink the cluster. A new pod on the volume of a node that has left joins as a new node, and keeps the
# old files in /data/left-TIME, which you may delete.
#
# The ports 7400 to 7403 need TLS and credentials. In addition, the NetworkPolicy lets in only pods of any namespace
# with the label ringcore-client: "true", and Prometheus to the port of its metrics. Port 7404, where a program of yours
# serves its own handler, is closed. If that handler authenticates its users, open the port: change RINGCORE_LISTEN, and
# uncomment the NetworkPolicy's last rule.
apiVersion: v1
kind: Service
metadata:
  name: ringcore
  labels: {app.kubernetes.io/name: ringcore}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes find each other before they serve
  selector: {app.kubernetes.io/name: ringcore}
  ports:
    - {name: node, port: 7400}
    - {name: gossip, port: 7401}
    - {name: gossip-udp, port: 7401, protocol: UDP}
    - {name: http, port: 7402}
    - {name: resp, port: 7403}
---
apiVersion: v1
kind: Service
metadata:
  name: ringcore-client
  labels: {app.kubernetes.io/name: ringcore}
spec:
  selector: {app.kubernetes.io/name: ringcore}
  ports:
    - {name: node, port: 7400}
    - {name: http, port: 7402}
    - {name: resp, port: 7403}
---
apiVersion: v1
kind: Service
metadata:
  name: ringcore-public # for your Ingress or Gateway
  labels: {app.kubernetes.io/name: ringcore}
spec:
  selector: {app.kubernetes.io/name: ringcore}
  ports:
    - {name: public, port: 7404}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringcore
spec:
  maxUnavailable: 1 # a majority of three replicas lives on
  selector:
    matchLabels: {app.kubernetes.io/name: ringcore}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ringcore
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: ringcore}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: ringcore}
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels: {ringcore-client: "true"}
      ports: [{port: 7400}, {port: 7402}, {port: 7403}]
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
      ports: [{port: 7402}]
    # - ports: [{port: 7404}] # lets everybody reach your program's handler
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringcore
spec:
  serviceName: ringcore
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate} # waits for /readyz: a restarted pod is ready once its slots answer reads
  minReadySeconds: 10 # for the other nodes and clients to see that it is back
  selector:
    matchLabels: {app.kubernetes.io/name: ringcore}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringcore}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7402", prometheus.io/scheme: https}
    spec:
      # Keep this at least 20 s above RINGCORE_TASK_GRACE, which is 25 s by default.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: ringcore}
      volumes:
        - {name: certs, secret: {secretName: ringcore-tls, defaultMode: 0440}}
      initContainers:
        - name: former-node # a node that has left never starts again, and a kept volume may hold one
          image: busybox:1.37
          workingDir: /data
          command:
            - sh
            - -ec
            - |
              grep -qs '"left": *true' node.json || exit 0
              aside=left-$(date -u +%Y%m%dT%H%M%S)
              mkdir -p "$aside"
              [ ! -e clusters ] || mv clusters "$aside"
              mv node.json "$aside"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      containers:
        - name: ringcore
          image: ringcore:local
          imagePullPolicy: IfNotPresent
          args: ["start"]
          env:
            - name: RINGCORE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Other namespaces resolve this name, and OpenSSL matches a wildcard only before two labels or more.
            - {name: RINGCORE_ADVERTISE, value: $(RINGCORE_NAME).ringcore.$(NAMESPACE).svc}
            - name: RINGCORE_JOIN # cluster init needs all of these; further pods need not be listed
              value: ringcore-0.ringcore.$(NAMESPACE).svc:7400,ringcore-1.ringcore.$(NAMESPACE).svc:7400,ringcore-2.ringcore.$(NAMESPACE).svc:7400
            - {name: RINGCORE_LISTEN, value: "127.0.0.1:7404"} # write 0.0.0.0 to open your program's handler to end users
            - {name: RINGCORE_CERTS_DIR, value: /certs}
            - {name: RINGCORE_DRAIN_TIMEOUT, value: 15s}
            # A stopping node serves on until the Services have dropped it. Unlike a preStop hook, this covers a leave too.
            - {name: RINGCORE_SHUTDOWN_DELAY, value: 10s}
            - {name: RINGCORE_LOG_FORMAT, value: json}
          ports:
            - {name: node, containerPort: 7400}
            - {name: gossip, containerPort: 7401}
            - {name: gossip-udp, containerPort: 7401, protocol: UDP}
            - {name: http, containerPort: 7402}
            - {name: resp, containerPort: 7403}
            - {name: public, containerPort: 7404}
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 150 # a large folder is read after a crash
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certs, mountPath: /certs, readOnly: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
