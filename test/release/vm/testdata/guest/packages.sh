# The steps of TestPackages.
flags='--node-id 1 --listen n1.example:9092 --http n1.example:9644'

drop_in() { printf '%s\n' "${@:3}" | install -D -m 644 /dev/stdin "/etc/systemd/system/$1.d/$2.conf"; }

install_release() {
  dpkg -i release.deb
  configure tidemark
  # The unit of 0.4.0 has no environment file.
  drop_in tidemark.service release '[Service]' "Environment=$(keys node | xargs)" ExecStart= \
    "ExecStart=/usr/bin/tidemark serve --config /etc/tidemark/server.properties $flags"
}

start_unit() {
  systemctl enable --now tidemark
  await_node
}

property() { systemctl show --value -p "$2" "$1"; }

upgrade() {
  local pid
  pid=$(property tidemark MainPID)
  sha256sum /etc/tidemark/* >/root/sums
  tidemark cluster backup /root/before-upgrade.backup
  dpkg -i new.deb
  sha256sum --quiet -c /root/sums
  diff -r deploy/production /usr/share/tidemark/production
  prints "^$pid$" property tidemark MainPID
  rm /etc/systemd/system/tidemark.service.d/release.conf
  keys node >>/etc/tidemark/environment
  echo "NODE_FLAGS=$flags" >>/etc/tidemark/environment
  systemctl daemon-reload
  systemctl stop tidemark
  prints '^success$' property tidemark Result
  systemctl start tidemark
  await_node
  tidemark cluster upgrade
}

# A timer that has missed a run starts its service at once.
run_timers() {
  mkdir -p /var/lib/systemd/timers
  for job in tidemark-archive-{prune,verify}; do
    touch -d '8 days ago' /var/lib/systemd/timers/stamp-$job.timer
    drop_in $job.timer prompt '[Timer]' RandomizedDelaySec=0 AccuracySec=1s
  done
  systemctl enable --now tidemark-archive-{prune,verify}.timer
  for job in tidemark-archive-{prune,verify}; do
    eventually prints '^[1-9]' property $job ExecMainExitTimestampMonotonic
    prints '^success$' property $job Result
  done
}

monitor_units() {
  install -m 644 /usr/share/tidemark/production/prometheus.yml /etc/prometheus/
  for file in ca.pem read.token; do install -m 640 -g prometheus /etc/tidemark/$file /etc/prometheus/tidemark-$file; done
  ln -s /var/lib/tidemark-archive/verified.prom /var/lib/prometheus/node-exporter/
  # With all its collectors, the exporter is too slow here.
  echo ARGS= --collector.{disable-defaults,textfile,systemd,systemd.unit-include=tidemark.+} \
    >/etc/default/prometheus-node-exporter
  systemctl start prometheus prometheus-node-exporter
  await_metrics
  eventually holds 'node_systemd_unit_state{name="tidemark-archive-prune.service", state="failed"} == 0'
  systemctl stop prometheus prometheus-node-exporter
}

log_bytes() { cat /var/lib/tidemark/orders-*/*.log | wc -c; }

logs_exceed() { (($(log_bytes) > $1)); }

await_unsynced_records() {
  sync
  eventually logs_exceed $(($(log_bytes) + 5000))
}

# Nothing is started or repaired by hand.
await_recovery() {
  await_node
  eventually tidemark mirror wait standby
  eventually tidemark mirror check standby
  eventually systemctl start tidemark-archive-verify
  prints '^0$' property tidemark NRestarts
}

remove_package() {
  dpkg --purge tidemark
  for unit in tidemark tidemark-archive-{prune,verify}.timer; do prints '^inactive$' property $unit ActiveState; done
  test -d /var/lib/tidemark/orders-0
  systemctl stop haproxy
}

# A first installation, with the sample configuration and an archive in a directory.
install_afresh() {
  rm -r /etc/tidemark /var/lib/tidemark*
  userdel tidemark
  unset "${!TIDEMARK_@}"
  dpkg -i new.deb
  install -d -o tidemark /mnt/archive
  printf '%s\n' archive.url=file:///mnt/archive archive.interval.ms=5000 >>/etc/tidemark/server.properties
  echo ARCHIVE_URL=file:///mnt/archive >/etc/tidemark/archive-environment
  systemctl enable --now tidemark
  eventually tidemark topic create orders
  eventually prints '1 topic' tidemark archive verify file:///mnt/archive
  systemctl start tidemark-archive-{prune,verify}
}
