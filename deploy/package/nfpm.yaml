name: tidemark
arch: ${GOARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: Tidemark project
description: Kafka-compatible broker and disaster-recovery standby for Apache Kafka
license: Apache-2.0
recommends: [ca-certificates]
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/usr/sbin/useradd]}
scripts:
  preinstall: deploy/package/preinstall
  postinstall: deploy/package/postinstall
  preremove: deploy/package/preremove
contents:
  - {src: "${BINARY}", dst: /usr/bin/tidemark, expand: true, file_info: {mode: 0755}}
  - {src: deploy/package/tidemark.service, dst: /usr/lib/systemd/system/tidemark.service}
  - {src: deploy/package/tidemark-archive-prune.service, dst: /usr/lib/systemd/system/tidemark-archive-prune.service}
  - {src: deploy/package/tidemark-archive-prune.timer, dst: /usr/lib/systemd/system/tidemark-archive-prune.timer}
  - {src: deploy/package/tidemark-archive-verify.service, dst: /usr/lib/systemd/system/tidemark-archive-verify.service}
  - {src: deploy/package/tidemark-archive-verify.timer, dst: /usr/lib/systemd/system/tidemark-archive-verify.timer}
  - src: deploy/package/environment
    dst: /etc/tidemark/environment
    type: config|noreplace
    file_info: {mode: 0600}
  - src: deploy/package/server.properties
    dst: /etc/tidemark/server.properties
    type: config|noreplace
    file_info: {mode: 0640, group: tidemark}
  - {src: deploy/completions/tidemark.bash, dst: /usr/share/bash-completion/completions/tidemark}
  - {src: deploy/completions/tidemark.fish, dst: /usr/share/fish/vendor_completions.d/tidemark.fish}
  - {src: deploy/completions/_tidemark, dst: /usr/share/zsh/vendor-completions/_tidemark, packager: deb}
  - {src: deploy/completions/_tidemark, dst: /usr/share/zsh/site-functions/_tidemark, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/tidemark/copyright}
  - {src: "${LICENSES}", dst: /usr/share/doc/tidemark/THIRD-PARTY-LICENSES, expand: true}
  - {src: SECURITY.md, dst: /usr/share/doc/tidemark/SECURITY.md}
  - {src: "${MANUAL}/README.md", dst: /usr/share/doc/tidemark/README.md, expand: true}
  - {src: "${MANUAL}/docs", dst: /usr/share/doc/tidemark/docs, type: tree, expand: true}
  - {src: deploy/prometheus/alerts.yml, dst: /usr/share/tidemark/alerts.yml}
  - {src: deploy/haproxy, dst: /usr/share/tidemark/haproxy, type: tree}
  - {src: deploy/production, dst: /usr/share/tidemark/production, type: tree}
  - {src: deploy/grafana/dashboard.json, dst: /usr/share/tidemark/dashboard.json}
  # The manual links to these files.
  - {src: deploy, dst: /usr/share/doc/tidemark/deploy, type: tree}
