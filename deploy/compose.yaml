# Three nodes, with the console at http://localhost:9644/. Kafka clients join the Compose network.
# Their listener requires no credentials, so the source must be unsecured. For a secured one, use deploy/production.
#
#   export ADMIN_TOKEN=$(openssl rand -hex 32)
#   openssl req -x509 -newkey rsa:3072 -noenc -days 3650 -subj /CN=quorum -addext subjectAltName=DNS:n1,DNS:n2,DNS:n3 -keyout quorum.key -out quorum.crt
#   export QUORUM_KEY="$(cat quorum.key)" QUORUM_CERTIFICATE="$(cat quorum.crt)"
#   docker compose -f deploy/compose.yaml up -d
#   docker compose -f deploy/compose.yaml exec n1 tidemark mirror create standby --source kafka1:9092
name: tidemark

x-node: &node
  build: {context: .., dockerfile: deploy/Dockerfile}
  restart: unless-stopped
  stop_grace_period: 60s
  cap_drop: [ALL]
  secrets:
    - {source: admin.token, uid: "65532", mode: 0400}
    - {source: quorum.key, uid: "65532", mode: 0400}
    - {source: quorum.crt, uid: "65532", mode: 0400}
  entrypoint:
    - /usr/bin/tidemark
    - serve
    - --data-dir=/var/lib/tidemark/data
    - --listen=0.0.0.0:9092
    - --http=0.0.0.0:9644
    - --seeds=n1:9644,n2:9644,n3:9644
    - --set=http.token.file=/run/secrets/admin.token
    - --set=metadata.client.port=2379
    - --set=metadata.peer.port=2380
    - --set=metadata.ssl.key.location=/run/secrets/quorum.key
    - --set=metadata.ssl.keystore.location=/run/secrets/quorum.crt
    - --set=metadata.ssl.truststore.location=/run/secrets/quorum.crt
    - --set=default.replication.factor=3
    - --set=min.insync.replicas=2

services:
  n1:
    <<: *node
    command: [--node-id=1, "--advertise=n1:9092"]
    volumes: ["n1:/var/lib/tidemark"]
    ports: ["127.0.0.1:9644:9644"]
  n2:
    <<: *node
    command: [--node-id=2, "--advertise=n2:9092"]
    volumes: ["n2:/var/lib/tidemark"]
  n3:
    <<: *node
    command: [--node-id=3, "--advertise=n3:9092"]
    volumes: ["n3:/var/lib/tidemark"]

volumes: {n1: {}, n2: {}, n3: {}}

secrets:
  admin.token: {environment: ADMIN_TOKEN}
  quorum.key: {environment: QUORUM_KEY}
  quorum.crt: {environment: QUORUM_CERTIFICATE}
