# The steps of TestContainers. Docker Compose drives podman through its Docker API.
export DOCKER_HOST=unix:///run/podman/podman.sock IMAGE=localhost/tidemark-hooks

build_images() {
  podman import -q /srv/debian.tar docker.io/library/debian:stable-slim
  podman build --pull=never --build-context build=build -f deploy/Dockerfile -t tidemark .
  podman build --pull=never --build-context build=build -f deploy/Dockerfile -t $IMAGE --build-arg BASE=hooks .
  stand_in prometheus prometheus
  stand_in node-exporter prometheus-node-exporter
  systemctl start podman.socket
}

run_default_command() {
  openssl rand -hex 32 | podman secret create admin.token -
  podman run -d --name single --secret admin.token,uid=65532,mode=0400 tidemark
  eventually podman exec single tidemark topic create orders
  podman exec single tidemark mirror list
  podman stop -t 60 single
  prints '^0$' podman wait single
}

run_small_compose() {
  local compose=(docker-compose -p small -f deploy/compose.yaml)
  export ADMIN_TOKEN=0123456789abcdef0123456789abcdef
  sed -n 's/^# *\(openssl req .*\)/\1/p' deploy/compose.yaml | (cd /root && sh -e)
  QUORUM_KEY=$(cat /root/quorum.key) QUORUM_CERTIFICATE=$(cat /root/quorum.crt)
  export QUORUM_KEY QUORUM_CERTIFICATE
  podman tag tidemark docker.io/library/small-n{1,2,3}
  "${compose[@]}" up -d --no-build --pull never
  # Each exec takes many seconds of the emulated processor, which the joining nodes need.
  eventually prints 'n2:9644.*n3:9644' curl -fsS -H "Authorization: Bearer $ADMIN_TOKEN" http://127.0.0.1:9644/api/v1/cluster
  eventually curl -fsS http://127.0.0.1:9644/insyncz
  eventually "${compose[@]}" exec -T n1 tidemark topic create orders --replication 3
  "${compose[@]}" exec -T n3 tidemark mirror list
  "${compose[@]}" down
}

configure_containers() {
  mkdir /etc/tidemark
  configure 65532
  for name in admin read; do openssl rand -hex 32 | install -m 640 -g 65532 /dev/stdin /etc/tidemark/$name.token; done
  keys node | install -m 600 /dev/stdin /etc/tidemark/environment
  # The shared steps run their commands in the node's container.
  printf '#!/bin/sh\nexec podman exec -i tidemark-node-1 tidemark "$@"\n' | install /dev/stdin /usr/local/bin/tidemark
}

# production FILE SERVICE ARGUMENT... runs Compose. The guest has no DNS, so SERVICE gets its hosts file.
production() {
  echo "services: {$2: {volumes: ['/etc/hosts:/etc/hosts:ro']}}" >/root/hosts.yaml
  docker-compose -f "deploy/production/compose.$1.yaml" -f /root/hosts.yaml "${@:3}"
}

node() { NODE_ID=1 NODE_HOST=n1.example production node node "$@"; }

start_container() {
  node up -d --pull never
  await_node
}

# stand_in NAME PROGRAM builds an image of the Prometheus project from Debian's program.
stand_in() {
  podman build --pull=never --layers=false -f - /usr/bin \
    -t "$(grep -o "quay.io/prometheus/$1:.*" deploy/production/compose.operations.yaml)" <<END
FROM debian:stable-slim
COPY $2 /usr/bin/
RUN install -d -o nobody /prometheus
USER nobody
ENTRYPOINT ["$2"]
END
}

start_operations() {
  production operations prometheus up -d --pull never
  await_metrics
  prints KEPT-FROM podman logs tidemark-operations-prune-1
  production operations prometheus down
}

stop_container() {
  node stop
  prints '^0$' podman wait tidemark-node-1
  systemctl stop haproxy
}
