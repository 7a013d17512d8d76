# Makes the cluster in kubernetes.yaml, if it is new or demoted, a standby. It uses the secrets that
# kubernetes-archiver.yaml describes. After a promotion the importer ends, and is refused when it is started again:
#   kubectl scale deployment ringcore-follower --replicas 0      and --replicas 1 after a demotion
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ringcore-follower
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: ringcore-follower}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringcore-follower, ringcore-client: "true"}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: certs, secret: {secretName: ringcore-archiver-tls, defaultMode: 0440}}
        - {name: key, secret: {secretName: ringcore-archive-key, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
      containers:
        - name: follower
          image: ringcore:local
          imagePullPolicy: IfNotPresent
          command: ["/usr/bin/ringcore", "standby", "follow", "--key-file", "/key/backup.key", "$(ARCHIVE_URL)"]
          envFrom:
            - secretRef: {name: ringcore-archive}
          env:
            - {name: RINGCORE_ENDPOINT, value: ringcore-client}
            - {name: RINGCORE_CERTS_DIR, value: /certs}
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
            - {name: key, mountPath: /key, readOnly: true}
            - {name: tmp, mountPath: /tmp}
