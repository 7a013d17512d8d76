# Workers for the remote tasks of the cluster in kubernetes.yaml, and an autoscaler for them. The names are those of
# examples/workers: put in your own image, service and tasks. The autoscaler needs KEDA, and a Prometheus that scrapes the nodes.
#   ringcore user add reports-workers --role worker --service reports --certs-dir certs >token
#   kubectl create secret generic ringcore-worker --from-file=token --from-file=certs/ca.crt
#   kubectl apply -f deploy/kubernetes-workers.yaml
# A worker has no port, so it needs no Service and no probes.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ringcore-worker
spec: # the autoscaler sets the replicas
  selector:
    matchLabels: {app.kubernetes.io/name: ringcore-worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringcore-worker, ringcore-client: "true"}
    spec:
      # Keep this at least 20 s above --grace, so that a worker can report the tries that it has not finished.
      # A scale-down also ends busy pods, so --grace should outlast the longest try.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: login, secret: {secretName: ringcore-worker, defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
      containers:
        - name: worker
          image: reports-worker:local
          imagePullPolicy: IfNotPresent
          args: ["--endpoint=https://ringcore-client:7402", "--ca=/login/ca.crt", "--token-file=/login/token", "--slots=8", "--grace=1m"]
          resources:
            requests: {cpu: "1", memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: login, mountPath: /login, readOnly: true}
            - {name: tmp, mountPath: /tmp}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: ringcore-worker
spec:
  scaleTargetRef: {name: ringcore-worker}
  minReplicaCount: 1
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus:9090
        # The tasks that wait, plus those that run: the first number alone is 0 while the workers just keep up. The task
        # compress is left out, since it names a queue, and a new worker would not take it. If another service has a task of the
        # same name, also select the label service, which some Prometheus setups rename to exported_service.
        query: >-
          sum(ringcore_deferred_waiting{kind="task",method="render"} or ringcore_tasks_running{method="render"})
        threshold: "8" # a worker's --slots
        ignoreNullValues: "false" # while no node is scraped, keep the workers: KEDA would take the empty result for 0
