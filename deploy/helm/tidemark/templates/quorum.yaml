{{- if and (include "tidemark.ownQuorumCertificate" .) (not .Values.quorumSecret) }}
{{- $name := include "tidemark.quorumSecret" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
{{- /* Every node presents this certificate and trusts no other. */}}
{{- $generated := genSelfSignedCert "tidemark-quorum" nil (list (print "*." (include "tidemark.domain" .))) 3650 }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "tidemark.labels" . }}
data:
  {{- range $key, $text := dict "tls.crt" $generated.Cert "tls.key" $generated.Key "ca.crt" $generated.Cert }}
  {{ $key }}: {{ dig "data" $key (b64enc $text) $existing | quote }}
  {{- end }}
{{- end }}
{{- $running := dig "data" "server-0.properties" "" (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name) }}
{{- if and (include "tidemark.ownQuorumCertificate" .) (contains "\nmetadata.plaintext=true" $running) (not (contains "\nmetadata.ssl." $running)) (not .Values.maintenance) }}
{{- fail "the running metadata quorum has no TLS, which a rolling update cannot turn on. Follow \"Turn on TLS for the quorum\" in docs/kubernetes.md, or keep it open with --set-string 'config.metadata\\.plaintext=true'" }}
{{- end }}
