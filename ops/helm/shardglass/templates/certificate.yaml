{{- $name := include "shardglass.name" . }}
{{- if .Values.tls.issuerRef }}
{{- $names := list (print "*." (include "shardglass.peers" .)) }}
{{- $addresses := list }}
{{- range include "shardglass.aliases" . | splitList "," }}
{{- if regexMatch "^[0-9.]+$|:" . }}
{{- $addresses = append $addresses . }}
{{- else }}
{{- $names = append $names . }}
{{- end }}
{{- end }}
# One certificate for all pods. With the wildcard, scaling needs no new one.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ quote $name }}
  {{- include "shardglass.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "shardglass.tlsSecret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: {{ quote $name }}
  dnsNames: {{ toJson $names }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
{{- end }}
