{{- with (.Values.external).addresses }}
{{- $external := $.Values.external }}
{{- if lt (len .) (int $.Values.replicas) }}{{ fail "external.addresses needs one HOST:PORT for each replica" }}{{ end }}
{{- if not (has $external.type (list "LoadBalancer" "NodePort")) }}{{ fail "external.type must be LoadBalancer or NodePort" }}{{ end }}
{{- if and (eq (include "tidemark.protocol" $) "PLAINTEXT") (not $external.allowPlaintext) }}
{{- fail "external.addresses would expose a listener without TLS or SASL: set tls.secret and sasl.secret, or external.allowPlaintext" }}
{{- end }}
{{- /* -1 is the bootstrap Service. */}}
{{- range $i := untilStep -1 (int $.Values.replicas) 1 }}
{{- $name := ternary (printf "%s-external" $.Release.Name) (printf "%s-%d-external" $.Release.Name $i) (lt $i 0) }}
{{- $port := $.Values.ports.external }}
{{- if ge $i 0 }}
{{- $address := index $external.addresses $i | toString }}
{{- if not (regexMatch "^[^\\s,/]+:[0-9]+$" $address) }}{{ fail (printf "external.addresses: %q is not HOST:PORT" $address) }}{{ end }}
{{- $port = splitList ":" $address | last }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "tidemark.labels" $ }}
  annotations: {{ toJson $external.annotations | replace "$(SERVICE)" $name }}
spec:
  type: {{ $external.type }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if lt $i 0 }}
  selector: {{ include "tidemark.labels" $ }}
  {{- else }}
  # A node may lead partitions while it catches up on others.
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $i }}}
  {{- end }}
  ports:
    - name: kafka
      port: {{ $port }}
      targetPort: external
      {{- if and (ge $i 0) (eq $external.type "NodePort") }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
