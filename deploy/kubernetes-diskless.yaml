# A cluster of three nodes without disks, in place of kubernetes.yaml. Follow the first lines of that file, but apply this one.
#
# The data is in the memory of the pods. A pod that stops hands its partitions to the others and leaves the cluster, and its
# replacement joins as a new node. So updates, evictions and a lower "replicas" lose nothing. If all pods stop together, the
# data is gone, and the new ones wait for "ringcore cluster init".
#
# A pod that is killed, or loses its machine, stays a member, and its replacement waits. When you are sure that it is gone:
#   ringcore cluster force-remove ringcore-1 --stopped --commit --certs-dir certs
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
  updateStrategy: {type: RollingUpdate} # waits for /readyz: a new pod is ready once it is a member
  minReadySeconds: 10 # for the other nodes and clients to see it
  selector:
    matchLabels: {app.kubernetes.io/name: ringcore}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringcore}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7402", prometheus.io/scheme: https}
    spec:
      # A leave may take a minute after the shutdown delay, or RINGCORE_DRAIN_TIMEOUT. Keep this 45 s above both together.
      terminationGracePeriodSeconds: 120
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
        - {name: data, emptyDir: {}} # the node's identity, and raft's log
        - {name: certs, secret: {secretName: ringcore-tls, defaultMode: 0440}}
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
            - {name: RINGCORE_STORAGE, value: memory}
            - {name: RINGCORE_LEAVE_ON_STOP, value: "true"}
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
          # No liveness probe: it would stop the container inside its pod, and a node that has left never starts again.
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
