{{- /* What the nodes and the CLI in a pod both need to reach a broker. */}}
{{- define "tidemark.credentials" -}}
{{- if (.Values.tls).secret }}
ssl.keystore.location=/etc/tidemark/tls/tls.crt
ssl.key.location=/etc/tidemark/tls/tls.key
ssl.truststore.location=/etc/tidemark/tls/ca.crt
{{- end }}
{{- if (.Values.sasl).secret }}
config.providers.chart.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${chart:/etc/tidemark/sasl:username}" password="${chart:/etc/tidemark/sasl:password}";
{{- end }}
{{- end }}

{{- /* The settings that all nodes share. */}}
{{- define "tidemark.properties" -}}
{{- $protocol := include "tidemark.protocol" . }}
{{- $config := deepCopy .Values.config }}
{{- if hasKey $config "advertised.listeners" }}
{{- fail "config.advertised.listeners would give every pod the same address: use external.addresses" }}
{{- end -}}
log.dirs=/var/lib/tidemark/data
{{- if (.Values.external).addresses }}
listeners={{ $protocol }}://0.0.0.0:{{ .Values.ports.kafka }},EXTERNAL://0.0.0.0:{{ .Values.ports.external }}
listener.security.protocol.map={{ $protocol }}:{{ $protocol }},EXTERNAL:{{ $protocol }}
{{- else }}
listeners={{ $protocol }}://0.0.0.0:{{ .Values.ports.kafka }}
{{- end }}
http.listener=0.0.0.0:{{ .Values.ports.http }}
http.token.file=/etc/tidemark/tokens/admin.token
http.read.token.file=/etc/tidemark/tokens/read.token
metadata.seeds={{ range $i := until 3 }}{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "tidemark.domain" $ }}:{{ $.Values.ports.http }}{{ end }}
metadata.client.port={{ .Values.ports.metadataClient }}
metadata.peer.port={{ .Values.ports.metadataPeer }}
{{- include "tidemark.credentials" . }}
{{- if (.Values.tls).secret }}
{{- $_ := unset $config "metadata.plaintext" }}
{{- range list "http" "metadata" }}
{{ . }}.ssl.keystore.location=/etc/tidemark/tls/tls.crt
{{ . }}.ssl.key.location=/etc/tidemark/tls/tls.key
{{ . }}.ssl.truststore.location=/etc/tidemark/tls/ca.crt
{{- end }}
{{- else if include "tidemark.ownQuorumCertificate" . }}
metadata.ssl.keystore.location=/etc/tidemark/quorum/tls.crt
metadata.ssl.key.location=/etc/tidemark/quorum/tls.key
metadata.ssl.truststore.location=/etc/tidemark/quorum/ca.crt
{{- end }}
{{- if (.Values.sasl).secret }}
{{- $_ := set $config "config.providers" (list "chart" (get $config "config.providers") | compact | join ",") }}
{{- $_ := set $config "super.users" (list "User:${chart:/etc/tidemark/sasl:username}" (get $config "super.users") | compact | join ";") }}
authorizer=acl
{{- end }}
{{- range $name, $mirror := .Values.mirrors }}
{{- if not (regexMatch "^[A-Za-z0-9_-]+$" $name) }}{{ fail (printf "mirrors.%s: a name has only letters, digits, - and _" $name) }}{{ end }}
{{- range keys (omit $mirror "source" "secret" "topics" "exclude" "groups" "config") }}{{ fail (printf "mirrors.%s.%s is unknown" $name .) }}{{ end }}
{{- $_ := required (printf "mirrors.%s.source must be set" $name) $mirror.source }}
{{- range $key, $value := omit $mirror "secret" "config" }}
mirrors.{{ $name }}.{{ $key }}={{ include "tidemark.literal" $value }}
{{- end }}
{{- if $mirror.secret }}
mirrors.{{ $name }}.source.config=/etc/tidemark/mirrors/{{ $name }}/client.properties
{{- end }}
{{- range $key, $value := $mirror.config }}
mirrors.{{ $name }}.config.{{ $key }}={{ include "tidemark.literal" $value }}
{{- end }}
{{- end }}
{{- range $key, $value := $config }}
{{ $key }}={{ include "tidemark.value" $value }}
{{- end }}
{{- end }}
