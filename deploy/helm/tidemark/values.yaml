# Required: build deploy/Dockerfile and push it to your registry.
image: ""
imagePullSecrets: []

# At least 3. To lower it, follow "Scale" in docs/kubernetes.md, which also removes the metadata voters.
replicas: 3
clusterDomain: cluster.local
ports: {kafka: 9092, external: 9094, http: 9644, metadataClient: 2379, metadataPeer: 2380}

# A Secret with the keys admin.token and read.token. If empty, the chart generates one; tools
# that only render the chart would generate new tokens each time, so they need this.
tokenSecret: ""
# A Secret with tls.crt, tls.key and ca.crt for the metadata quorum, unless tls.secret is set. If empty, the chart
# generates one; tools that only render the chart need this too.
quorumSecret: ""
# A Secret to mount at /etc/tidemark/secrets, for key stores and passwords.
extraSecret: ""

# Set tls and sasl when you install: nodes with different protocols cannot replicate.
# A mirror of a source that requires credentials needs sasl.
tls:
  # A Secret with tls.crt, tls.key and ca.crt. It secures the Kafka listeners, the admin API and
  # the metadata quorum. docs/kubernetes.md lists the names that the certificate needs.
  secret: ""
sasl:
  # A Secret with the username and password of the brokers' own SCRAM user, without quotes,
  # backslashes or line breaks. It turns on SASL and ACLs, and makes that user a super user.
  secret: ""
# The listeners' protocol if tls.secret and sasl.secret are both empty.
protocol: PLAINTEXT

# For clients outside Kubernetes: a bootstrap Service, and one Service for each pod.
external:
  # HOST:PORT at which those clients reach each pod, in the order of the pods.
  addresses: []
  # LoadBalancer or NodePort. With NodePort, the ports in addresses are the node ports.
  type: LoadBalancer
  # $(SERVICE) in a value stands for the name of the Service.
  annotations: {}
  loadBalancerSourceRanges: []
  # Required to expose a listener with neither TLS nor SASL.
  allowPlaintext: false

# Mirrors by name. Only source is required.
mirrors: {}
#  standby:
#    source: kafka1:9092,kafka2:9092
#    # A Secret with client.properties and the files it names, mounted at /etc/tidemark/mirrors/NAME.
#    secret: kafka-source
#    topics: orders\..*
#    exclude: ""
#    groups: ""
#    config: {mirror.rpo.ms: 10000}

# Lines of server.properties.
config:
  default.replication.factor: "3"
  min.insync.replicas: "2"
  log.format: json

# While true, a pod that starts does not start its node, so that offline commands can run in it.
maintenance: false
# How long a pod that is told to stop waits until acks=all writes no longer depend on it. At most 3600.
stopWaitSeconds: 300

storage: {size: 100Gi, className: ""}
resources:
  requests: {cpu: "1", memory: 2Gi}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# The node labels over which pods are spread, each with ScheduleAnyway or DoNotSchedule.
spread: {kubernetes.io/hostname: ScheduleAnyway}
podAnnotations: {}

# These are passed to the pods, for example for the archive's role, keys or directory, or for a route hook.
serviceAccountName: ""
env: []
envFrom: []
volumes: []
volumeMounts: []

# A CronJob for each of these commands that has a schedule. They get none of the nodes' credentials or volumes.
archiveJobs:
  prune: {schedule: "", args: []}
  verify: {schedule: "", args: []}
  serviceAccountName: ""
  envFrom: []
  volumes: []
  volumeMounts: []

# A PodMonitor and a PrometheusRule, which need the Prometheus operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
  # Pass --set-file monitoring.rules=deploy/prometheus/alerts.yml.
  rules: ""
