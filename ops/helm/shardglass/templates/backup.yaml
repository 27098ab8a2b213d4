{{- $name := include "shardglass.name" . }}
{{- if .Values.backup.url }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  {{- include "shardglass.metadata" . | nindent 2 }}
spec:
  replicas: 1
  # The old job makes its last cut before the new one starts.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "shardglass.labels" . | nindent 6 }}
      app.kubernetes.io/component: backup
  template:
    metadata:
      labels:
        {{- include "shardglass.labels" . | nindent 8 }}
        app.kubernetes.io/component: backup
    spec:
      {{- include "shardglass.pod" . | nindent 6 }}
      serviceAccountName: {{ .Values.backup.serviceAccountName | default "default" | quote }}
      containers:
        - name: backup
          {{- include "shardglass.container" . | nindent 10 }}
          command: [shardctl]
          args: {{ concat (list "backup" "--follow" .Values.backup.url) .Values.backup.flags | toJson }}
          env:
            - name: SHARDGLASS_SHARDMASTERS
              value: https://{{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:4200
            - name: SHARDGLASS_TOKEN_FILE
              value: /secret/token
            - name: SHARDGLASS_TLS_CA
              value: /secret/ca.crt
            {{- include "shardglass.env" .Values.backup.env | indent 12 }}
          {{- with .Values.backup.envSecretName }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: secret, mountPath: /secret, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: secret
          secret:
            secretName: {{ required "backup.url needs backup.secretName: a Secret with token and ca.crt" .Values.backup.secretName | quote }}
            defaultMode: 0440
{{- end }}
