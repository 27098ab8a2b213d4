{{- define "shardglass.scrapeAccess" -}}
{{- $secret := required "monitoring.scrape needs monitoring.secretName: a Secret with token and ca.crt" .Values.monitoring.secretName -}}
authorization:
  type: Bearer
  credentials: { name: {{ quote $secret }}, key: token }
tlsConfig:
  ca:
    secret: { name: {{ quote $secret }}, key: ca.crt }
{{- end }}

{{- $name := include "shardglass.name" . }}
{{- $labels := include "shardglass.labels" . | fromYaml }}
{{- if .Values.monitoring.scrape }}
---
# A ServiceMonitor needs fixed ports, and cannot set the labels group and replica, which the rules
# use. Replicas move between pods, so the cluster lists the targets.
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: {{ quote $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge dict .Values.monitoring.labels $labels | toJson }}
spec:
  scheme: HTTPS
  scrapeInterval: 5s
  scrapeTimeout: 5s
  {{- include "shardglass.scrapeAccess" . | nindent 2 }}
  httpSDConfigs:
    {{- range slice (include "shardglass.machines" . | splitList ",") 0 3 }}
    - url: https://{{ . }}:4200/v1/targets
      refreshInterval: 5s
      {{- include "shardglass.scrapeAccess" $ | nindent 6 }}
    {{- end }}
  relabelings:
    - action: replace
      targetLabel: cluster
      replacement: {{ $name }}.{{ .Release.Namespace }}
{{- end }}

{{- /* files/ has links to the generated rules and dashboards, which `helm package` resolves. */}}
{{- $shipped := "http://127.0.0.1:4400" }}
{{- $pages := (.Values.dashboard).url | default "https://localhost:4400" | trimSuffix "/" }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge dict .Values.monitoring.labels $labels | toJson }}
spec:
  groups:
    {{- range list "files/recording.yml" "files/alerts.yml" }}
    {{- ($.Files.Get . | replace $shipped $pages | fromYaml).groups | required (print . " has no rules") | toYaml | nindent 4 }}
    {{- end }}
{{- end }}

{{- if .Values.monitoring.grafana }}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-grafana-{{ base $path | trimSuffix ".json" }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ merge dict $.Values.monitoring.grafanaLabels $labels | toJson }}
data:
  shardglass-{{ base $path }}: {{ $.Files.Get $path | replace $shipped $pages | mustFromJson | toJson | quote }}
{{- else }}
{{- fail "files/dashboards has no dashboards" }}
{{- end }}
{{- end }}
