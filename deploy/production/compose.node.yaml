# One node of a production standby. Run it on each of three machines, as docs/install.md describes.
name: tidemark

services:
  node:
    image: ${IMAGE:?name your build of deploy/Dockerfile with BASE=hooks}
    command:
      - serve
      - --config=/etc/tidemark/server.properties
      - --node-id=${NODE_ID:?}
      - --listen=${NODE_HOST:?}:9092
      - --http=${NODE_HOST}:9644
    # The archive's keys.
    env_file: /etc/tidemark/environment
    # For commands that you run with `docker compose exec`.
    environment:
      TIDEMARK_API: https://${NODE_HOST}:9644
      TIDEMARK_CA_FILE: /etc/tidemark/ca.pem
      TIDEMARK_TOKEN_FILE: /etc/tidemark/admin.token
      TIDEMARK_BOOTSTRAP: ${NODE_HOST}:9092
      TIDEMARK_COMMAND_CONFIG: /etc/tidemark/broker.properties
    volumes: ["data:/var/lib/tidemark", "/etc/tidemark:/etc/tidemark:ro"]
    network_mode: host
    # It reaps the children of a route hook that has timed out.
    init: true
    restart: unless-stopped
    stop_grace_period: 60s
    cap_drop: [ALL]

volumes: {data: {}}
