{{/* The name of the StatefulSet and its Service, and the prefix of all other objects. */}}
{{- define "shardglass.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The headless Service's full name, which is also the domain of the pods' names. */}}
{{- define "shardglass.peers" -}}
{{ include "shardglass.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The machines' names, with commas, up to the limit of --join. */}}
{{- define "shardglass.machines" -}}
{{- range $i := until (min .Values.replicas 99 | int) -}}
{{ if $i }},{{ end }}{{ include "shardglass.name" $ }}-{{ $i }}.{{ include "shardglass.peers" $ }}
{{- end }}
{{- end }}

{{/* The names that lead to any machine, with commas. localhost is for kubectl port-forward. */}}
{{- define "shardglass.aliases" -}}
{{- $short := printf "%s.%s" (include "shardglass.name" .) .Release.Namespace -}}
{{- $full := printf "%s.svc.%s" $short .Values.clusterDomain -}}
{{- $own := list (include "shardglass.name" .) $short (print $short ".svc") $full (include "shardglass.peers" .) "localhost" -}}
{{ concat $own .Values.tls.aliases | uniq | join "," }}
{{- end }}

{{/* Empty if the machines issue their own certificates. */}}
{{- define "shardglass.tlsSecret" -}}
{{ .Values.tls.secretName | default (empty .Values.tls.issuerRef | ternary "" (print (include "shardglass.name" .) "-tls")) }}
{{- end }}

{{- define "shardglass.labels" -}}
app.kubernetes.io/name: shardglass
app.kubernetes.io/instance: {{ include "shardglass.name" . | quote }}
{{- end }}

{{- define "shardglass.machineLabels" -}}
{{ include "shardglass.labels" . }}
app.kubernetes.io/component: machine
{{- end }}

{{- define "shardglass.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "shardglass.labels" . | nindent 2 }}
{{- end }}

{{/* A map as entries of env. Without toJson, a large number would be printed as 1e+06. */}}
{{- define "shardglass.env" -}}
{{- range $name, $value := . }}
- name: {{ $name | quote }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}

{{- define "shardglass.pod" -}}
automountServiceAccountToken: false
# A Service named shardglass would otherwise set variables that look like settings.
enableServiceLinks: false
terminationGracePeriodSeconds: 60
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
  # The default policy would make private files writable by the group at each start.
  fsGroupChangePolicy: OnRootMismatch
  {{- range $field, $id := .Values.user }}
  {{- if $id }}
  {{ $field }}: {{ int64 $id }}
  {{- end }}
  {{- end }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ .Values.priorityClassName | quote }}
{{- end }}

{{- define "shardglass.container" -}}
image: "{{ required "set image.repository to where you pushed the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "shardglass.credentialMounts" -}}
- { name: secret, mountPath: /secret, readOnly: true }
{{- if include "shardglass.tlsSecret" . }}
- { name: tls, mountPath: /tls, readOnly: true }
{{- end }}
{{- end }}

{{/* The cluster's secret and certificates. With isOptional, a pod starts while they do not exist. */}}
{{- define "shardglass.credentialVolumes" -}}
{{- $values := .root.Values -}}
{{- $tlsSecret := include "shardglass.tlsSecret" .root -}}
{{- $optional := .isOptional | ternary "optional: true" "" -}}
- name: secret
  secret:
    secretName: {{ $values.secret.secretName | default (print (include "shardglass.name" .root) "-secret") | quote }}
    # Only this key, in case the Secret was made from the folder with the admin's token.
    items: [{ key: cluster.secret, path: cluster.secret }]
    defaultMode: 0440
    {{ $optional }}
{{- if $tlsSecret }}
- name: tls
  {{- with $values.tls.caConfigMapName }}
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ quote $tlsSecret }}
          items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
          {{ $optional }}
      - configMap:
          name: {{ quote . }}
          items: [{ key: ca.crt, path: ca.crt }]
          {{ $optional }}
  {{- else }}
  secret:
    secretName: {{ quote $tlsSecret }}
    defaultMode: 0440
    {{ $optional }}
  {{- end }}
{{- end }}
{{- end }}
