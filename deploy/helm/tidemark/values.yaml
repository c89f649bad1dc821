# Required: build deploy/Dockerfile and push it to your registry.
image: ""
imagePullSecrets: []

# At least 3. Run `tidemark cluster decommission` before you lower it.
replicas: 3
clusterDomain: cluster.local
ports: {kafka: 9092, http: 9644, metadataClient: 2379, metadataPeer: 2380}

# A Secret with the keys admin.token and read.token. If empty, the chart generates one; tools
# that only render the chart would generate new tokens each time, so they need this.
tokenSecret: ""
# A Secret to mount at /etc/tidemark/secrets, for key stores and passwords.
extraSecret: ""

protocol: PLAINTEXT
# Lines of server.properties.
config:
  default.replication.factor: "3"
  min.insync.replicas: "2"
  # Relies on the chart's NetworkPolicy. If your cluster enforces none, set metadata.ssl.* instead.
  metadata.plaintext: "true"
  log.format: json

storage: {size: 100Gi, className: ""}
resources:
  requests: {cpu: "1", memory: 2Gi}
nodeSelector: {}
tolerations: []
