# The archiver of the cluster in kubernetes.yaml. Apply it at each site, the primary's first: a standby's archiver waits
# for the promotion.
#   ringcore certs client --certs-dir certs --out archiver archiver --role admin
#   kubectl create secret generic ringcore-archiver-tls --from-file=archiver
#   age-keygen -o backup.key      once for both sites; keep a copy elsewhere
#   kubectl create secret generic ringcore-archive-key --from-file=backup.key
#   kubectl create secret generic ringcore-archive --from-env-file=archive.env
#   kubectl apply -f deploy/kubernetes-archiver.yaml
# archive.env sets ARCHIVE_URL=s3://bucket/prefix, AWS_REGION, and the AWS credentials unless the pod has a role.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ringcore-archiver
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: ringcore-archiver}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringcore-archiver, ringcore-client: "true"}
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
        - name: archiver
          image: ringcore:local
          imagePullPolicy: IfNotPresent
          command: ["/usr/bin/ringcore", "backup", "--follow", "--keep", "168h", "--users", "--key-file", "/key/backup.key", "$(ARCHIVE_URL)"]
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
