# Three nodes on one machine, with TLS and authentication. In this directory:
#   docker compose up --build -d
#   docker compose run --rm admin cluster init      once: until then the nodes wait, and are not healthy
#   docker compose run --rm admin kv put hello world
# HTTP and the Redis protocol are published on loopback. A client needs a token and the authority's certificate:
#   docker compose run --rm admin user add app --role write
#   docker compose cp n1:/certs/ca.crt .
#   curl --cacert ca.crt -H "Authorization: Bearer $TOKEN" https://localhost:7402/v1/kv/default/hello
# docs/operate/deploy.md says how to open port 7404 for the end users of your program, and how to update it without downtime.
# Every "up" renews the nodes' certificates for a year. The nodes never see the authority's key.
x-image: &image
  image: ringcore:local # built once, by the service "authority"
  pull_policy: never

x-admin: &admin
  <<: *image
  environment: {RINGCORE_CERTS_DIR: /data, RINGCORE_ENDPOINT: "https://n1:7402,https://n2:7402,https://n3:7402"}
  volumes: ["authority:/data", "certs:/certs"]

x-settings: &settings
  RINGCORE_JOIN: "n1:7400,n2:7400,n3:7400" # on n1 too, or it would found a second cluster if it lost its volume
  RINGCORE_CERTS_DIR: /certs
  RINGCORE_LISTEN: "127.0.0.1:7404" # write 0.0.0.0 to open your program's handler to end users
  RINGCORE_PING_READY: "true" # the health check asks /readyz
  RINGCORE_DRAIN_TIMEOUT: 15s
  RINGCORE_SHUTDOWN_DELAY: 10s # a stopping node serves on until a load balancer has seen its /readyz fail

x-node: &node
  <<: *image
  depends_on: {probe-cert: {condition: service_completed_successfully}}
  restart: unless-stopped # also when Docker restarts; stop a node that has left with "docker compose stop"
  # Keep this at least 20 s above RINGCORE_TASK_GRACE, which is 25 s by default.
  stop_grace_period: 60s
  healthcheck:
    test: ["CMD", "/usr/bin/ringcore", "ping"]
    interval: 2s
    timeout: 3s
    retries: 3
    start_period: 5m # a large folder is read after a crash

services:
  authority:
    <<: *admin
    pull_policy: build
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    entrypoint: ["/usr/bin/ringcore", "certs", "init", "--if-missing"]
  node-cert:
    <<: *admin
    depends_on: {authority: {condition: service_completed_successfully}}
    entrypoint: ["/usr/bin/ringcore", "certs", "node", "--out", "/certs", "n1", "n2", "n3", "localhost"]
  probe-cert: # for the health check
    <<: *admin
    depends_on: {node-cert: {condition: service_completed_successfully}}
    entrypoint: ["/usr/bin/ringcore", "certs", "client", "--out", "/certs", "probe", "--role", "read"]
  admin:
    <<: *admin
    profiles: [tools]
  n1:
    <<: *node
    hostname: n1
    environment: {<<: *settings, RINGCORE_NAME: n1, RINGCORE_ADVERTISE: n1}
    ports: ["127.0.0.1:7402:7402", "127.0.0.1:7403:7403", "127.0.0.1:7404:7404"]
    volumes: ["n1:/data", "certs:/certs:ro"]
  n2:
    <<: *node
    hostname: n2
    environment: {<<: *settings, RINGCORE_NAME: n2, RINGCORE_ADVERTISE: n2}
    ports: ["127.0.0.1:7412:7402", "127.0.0.1:7413:7403", "127.0.0.1:7414:7404"]
    volumes: ["n2:/data", "certs:/certs:ro"]
  n3:
    <<: *node
    hostname: n3
    environment: {<<: *settings, RINGCORE_NAME: n3, RINGCORE_ADVERTISE: n3}
    ports: ["127.0.0.1:7422:7402", "127.0.0.1:7423:7403", "127.0.0.1:7424:7404"]
    volumes: ["n3:/data", "certs:/certs:ro"]

volumes: {authority: {}, certs: {}, n1: {}, n2: {}, n3: {}}
