{{- $name := include "shardglass.name" . }}
{{- if eq (empty .Values.secret.value) (empty .Values.secret.secretName) }}
{{- fail "set one of secret.value and secret.secretName: `shardglass secret --out prod`, then --set-file secret.value=prod/cluster.secret" }}
{{- end }}
{{- if .Values.secret.value }}
{{- if not (contains "\"cas\"" .Values.secret.value) }}
{{- fail "secret.value must be the content of cluster.secret: use --set-file, not --set" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-secret
  {{- include "shardglass.metadata" . | nindent 2 }}
  annotations:
    # The volumes outlast the release, and their cluster needs this secret.
    helm.sh/resource-policy: keep
data:
  cluster.secret: {{ b64enc .Values.secret.value }}
{{- end }}
