# Pruning, verification and monitoring. Run them on a machine that is not a node, as docs/install.md describes.
name: tidemark-operations

x-service: &service
  network_mode: host
  restart: unless-stopped
  cap_drop: [ALL]

# Compose has no scheduler, so each job is a loop that begins with a run.
x-job: &job
  <<: *service
  image: ${IMAGE:?name your build of deploy/Dockerfile with BASE=hooks}
  env_file: /etc/tidemark/archive-environment
  entrypoint: [sh, -c]
  init: true

services:
  prune:
    <<: *job
    command: ['while :; do tidemark archive prune "$$ARCHIVE_URL" --yes $$PRUNE_FLAGS; sleep 1d; done']
  verify:
    <<: *job
    command: ['while :; do tidemark archive verify "$$ARCHIVE_URL" $$VERIFY_FLAGS && sleep 6d; sleep 1d; done']
    volumes: ["verified:/var/lib/tidemark-archive"]
  node-exporter:
    <<: *service
    image: quay.io/prometheus/node-exporter:v1.9.0
    command:
      - --web.listen-address=127.0.0.1:9100
      - --collector.disable-defaults
      - --collector.textfile
      - --collector.textfile.directory=/verified
    volumes: ["verified:/verified:ro"]
    # An empty volume gets its owner from the containers that mount it.
    user: "65532:65532"
    depends_on: [verify]
  prometheus:
    <<: *service
    image: quay.io/prometheus/prometheus:v2.53.3
    command:
      - --web.listen-address=127.0.0.1:9090
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
    group_add: ["65532"]
    volumes:
      - prometheus:/prometheus
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./archive-alerts.yml:/usr/share/tidemark/production/archive-alerts.yml:ro
      - ../prometheus/alerts.yml:/usr/share/tidemark/alerts.yml:ro
      - /etc/tidemark/ca.pem:/etc/prometheus/tidemark-ca.pem:ro
      - /etc/tidemark/read.token:/etc/prometheus/tidemark-read.token:ro

volumes: {verified: {}, prometheus: {}}
