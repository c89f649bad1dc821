{{- if lt (int .Values.replicas) 3 }}{{ fail "replicas must be at least 3" }}{{ end }}
{{- $scheme := ternary "HTTPS" "HTTP" (hasKey .Values.config "http.ssl.keystore.location") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.replicas }}
  # A node is not ready until it has a quorum.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels: {{ include "tidemark.labels" . }}
  template:
    metadata:
      labels: {{ include "tidemark.labels" . }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/config.yaml") . | sha256sum | quote }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "tidemark.labels" . }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: tidemark
          image: {{ required "set image to your build of deploy/Dockerfile" .Values.image | quote }}
          args:
            - serve
            - --config=/etc/tidemark/config/server.properties
            - --node-id=$(POD_INDEX)
            - --set=advertised.listeners={{ .Values.protocol }}://{{ .Release.Name }}-$(POD_INDEX).{{ include "tidemark.domain" . }}:{{ .Values.ports.kafka }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - {name: TIDEMARK_TOKEN_FILE, value: /etc/tidemark/tokens/admin.token}
          ports:
            - {name: kafka, containerPort: {{ .Values.ports.kafka }}}
            - {name: http, containerPort: {{ .Values.ports.http }}}
          # There is no liveness probe: a failed node exits, and log recovery may take long.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/tidemark}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/tidemark/config}
            - {name: tokens, mountPath: /etc/tidemark/tokens}
            {{- if .Values.extraSecret }}
            - {name: secrets, mountPath: /etc/tidemark/secrets}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: config
          configMap: {name: {{ .Release.Name }}}
        - name: tokens
          secret: {secretName: {{ include "tidemark.tokenSecret" . }}, defaultMode: 0440}
        {{- with .Values.extraSecret }}
        - name: secrets
          secret: {secretName: {{ . }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "tidemark.labels" . }}
