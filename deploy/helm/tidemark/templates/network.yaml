apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
spec:
  selector: {{ include "tidemark.labels" . }}
  ports:
    - {name: kafka, port: {{ .Values.ports.kafka }}}
    - {name: http, port: {{ .Values.ports.http }}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{ include "tidemark.labels" . }}
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{ include "tidemark.labels" . }}
  ports:
    - {name: kafka, port: {{ .Values.ports.kafka }}}
    - {name: http, port: {{ .Values.ports.http }}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "tidemark.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: {{ .Values.ports.kafka }}
        - port: {{ .Values.ports.http }}
        {{- if (.Values.external).addresses }}
        - port: {{ .Values.ports.external }}
        {{- end }}
    # Only the nodes may reach the metadata ports.
    - from:
        - podSelector:
            matchLabels: {{ include "tidemark.labels" . }}
