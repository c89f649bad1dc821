# Values for a secured standby with routing, an archive and monitoring. docs/kubernetes.md explains the Secrets.
image: registry.example/tidemark-hooks
tls: {secret: dr-tls}
sasl: {secret: dr-broker}
# admin.properties for --admin-config, and route-ssh.conf with its key and known_hosts.
extraSecret: dr-operations
mirrors:
  standby: {source: "kafka1:9093,kafka2:9093", secret: kafka-source}
config:
  super.users: User:admin
  mirror.route.hook: /usr/share/tidemark/haproxy/ssh-hook
  archive.url: s3://backups/kafka
env:
  - {name: ROUTE_SSH_CONFIG, value: /etc/tidemark/secrets/route-ssh.conf}
# Both Secrets have AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Only the second key may delete.
envFrom:
  - secretRef: {name: dr-archive-write}
archiveJobs:
  prune: {schedule: "0 3 * * *", args: [--window=720h]}
  verify: {schedule: "0 5 * * 0"}
  envFrom:
    - secretRef: {name: dr-archive-prune}
# For the alerts, add --set-file monitoring.rules=deploy/prometheus/alerts.yml.
monitoring: {enabled: true}
spread:
  kubernetes.io/hostname: DoNotSchedule
  topology.kubernetes.io/zone: ScheduleAnyway
resources:
  requests: {cpu: "2", memory: 8Gi}
  limits: {memory: 8Gi}
