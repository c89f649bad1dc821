tls: {secret: dr-tls}
sasl: {secret: dr-broker}
config:
  super.users: User:ANONYMOUS
mirrors:
  standby: {source: "192.0.2.1:9093", secret: kafka-source}
external:
  type: NodePort
  addresses: ["192.0.2.1:30000", "192.0.2.1:30001", "192.0.2.1:30002", "192.0.2.1:30003"]
# All pods share one small machine.
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}
