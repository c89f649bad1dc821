# What both tests do in the guest. It plays one node, one balancer and the operations machine of deploy/production.
set -Eeuo pipefail
trap 'echo "failed in ${FUNCNAME[*]:-}: $BASH_COMMAND" >&2' ERR
cd /srv/test
outside=10.0.2.100
archive="s3://versioned/kafka?endpoint=http://$outside:9000&path-style=true"
export TIDEMARK_API=https://n1.example:9644 TIDEMARK_BOOTSTRAP=n1.example:9092 TIDEMARK_CA_FILE=/etc/tidemark/ca.pem
export TIDEMARK_TOKEN_FILE=/etc/tidemark/admin.token TIDEMARK_COMMAND_CONFIG=/etc/tidemark/broker.properties

eventually() {
  local out deadline=$((SECONDS + 240))
  until out=$("$@" 2>&1); do
    ((SECONDS < deadline)) || { echo "$*: $out" >&2; return 1; }
    sleep 5
  done
}

# prints PATTERN COMMAND...
prints() {
  local out
  out=$("${@:2}") && [[ $out =~ $1 ]] || { echo "${*:2}: want success and '$1', got: $out" >&2; return 1; }
}

# The route hook has three seconds, also on an emulated processor.
speed_up_logins() {
  sed -i '/pam_systemd\|pam_motd/d' /etc/pam.d/{common-session,sshd}
  echo KexAlgorithms ecdh-sha2-nistp256 >/etc/ssh/sshd_config.d/test.conf
  systemctl restart ssh # a reload would return before sshd listens again
}

await_node() { eventually curl -sS --fail-with-body --cacert ca.pem $TIDEMARK_API/insyncz; }

keys() { printf '%s\n' "AWS_ACCESS_KEY_ID=$1" AWS_SECRET_ACCESS_KEY=secret AWS_EC2_METADATA_DISABLED=true; }

# configure GROUP installs the example, with this test's bucket and a shorter archive interval.
configure() {
  for n in 1 2 3; do
    printf '%s\n' "127.0.1.$n n$n.example" "127.0.2.1$n kafka-$n.example" "$outside east-$n.example"
  done >>/etc/hosts
  echo 127.0.0.1 lb-1.example lb-2.example >>/etc/hosts
  ssh-keygen -q -t ed25519 -N '' -f /root/route-key
  echo "lb-*.example $(</etc/ssh/ssh_host_ed25519_key.pub)" >/root/route-known-hosts
  install -m 640 -g "$1" deploy/production/{*.properties,route-ssh.conf} {ca,source-ca,node}.pem \
    /root/route-{key,known-hosts} /etc/tidemark/
  install -m 600 deploy/production/archive-environment /etc/tidemark/
  sed -i "s|s3://.*|${archive/&/\\&}|; /^AWS_/d" /etc/tidemark/{server.properties,archive-environment}
  keys pruner >>/etc/tidemark/archive-environment
  echo archive.interval.ms=20000 >>/etc/tidemark/server.properties
  # Three secured nodes overload an emulated processor.
  sed -i -E '/^(default.replication.factor|min.insync.replicas)=/d; s/,n2.example.*//' /etc/tidemark/server.properties
  sed -i /lb-2/d /etc/tidemark/route-ssh.conf
  printf '  %s\n' 'ControlMaster auto' 'ControlPersist yes' 'ControlPath /tmp/%C' >>/etc/tidemark/route-ssh.conf
  echo mirror.route.timeout.ms=60000 >>/etc/tidemark/server.properties
}

start_balancer() {
  cp -R deploy/haproxy /root/ && cd /root/haproxy
  sed -i -E "s/192\.0\.2/127.0.2/; s/east-.\.example/$outside/; s/west-(.)\.example/127.0.1.\1/" haproxy.cfg
  sed -i '/server node-[23]/d; s/inter 1s/inter 10s/' haproxy.cfg
  sed -n '/^```sh/,/^```$/{/```/!p}' README.md | sh -e
  systemctl enable haproxy
  echo "$(grep -o '^restrict[^ ]*' README.md) $(</root/route-key.pub)" |
    install -D -m 644 /dev/stdin ~tidemark-route/.ssh/authorized_keys
}

add_users() {
  for user in alice mirror; do
    tidemark user list | grep $user || echo $user-secret | tidemark user add $user --password-file /dev/stdin
  done
}

await_check() { eventually prints 'PASS +archive' tidemark mirror check standby; }

# alice HOST ARGUMENT... is an application.
alice() {
  timeout 180 kcat -q -m 60 -b "$1:9092" -X security.protocol=SASL_SSL -X ssl.ca.location=client-ca.pem \
    -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=alice -X sasl.password=alice-secret "${@:2}"
}

read_orders() { alice "$1" -C -e -t orders -f '%p:%o:%s\n'; }

billing() { alice kafka-1.example -G billing -X auto.offset.reset=earliest -e orders; }

use_source() {
  prints . billing
  eventually tidemark mirror wait standby
}

# The columns are the group, topic, partition, and the offsets at the source and here.
offsets_are_copied() { tidemark mirror groups standby | awk '$1 == "billing" && $4 == $5 { n++ } END { exit n != 3 }'; }

commit_at_source() {
  billing >/dev/null
  eventually tidemark mirror wait standby
  eventually offsets_are_copied
  tidemark mirror verify standby
}

fail_over() {
  tidemark mirror failover standby --yes
  prints '^standby$' tidemark-route status standby
}

continue_group() {
  echo after | alice kafka-1.example -P -t orders
  prints '^after$' billing
}

holds() { prints '"value"' curl -fsS http://127.0.0.1:9090/api/v1/query --data-urlencode "query=$1"; }

await_metrics() {
  eventually holds 'sum(up{job="tidemark"}) == 1'
  eventually holds 'tidemark_archive_verified_timestamp_seconds > 0'
  for alert in TidemarkNodeDown TidemarkArchiveNotVerified; do
    prints $alert curl -fsS http://127.0.0.1:9090/api/v1/rules
  done
}
