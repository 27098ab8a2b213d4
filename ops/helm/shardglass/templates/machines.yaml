{{- $name := include "shardglass.name" . }}
{{- $tlsSecret := include "shardglass.tlsSecret" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
{{- fail "the release's name, or fullnameOverride, becomes a host name: use up to 52 of a-z, 0-9 and -, beginning with a letter" }}
{{- end }}
{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled: false takes effect only as the condition of a dependency: name it in the parent's Chart.yaml" }}
{{- end }}
{{- if and .Values.tls.caConfigMapName (not $tlsSecret) }}
{{- fail "tls.caConfigMapName needs tls.secretName or tls.issuerRef" }}
{{- end }}
{{- $oidc := (.Values.dashboard).oidc | default dict }}
{{- $roles := list }}
{{- range $role, $groups := $oidc.roles }}
{{- range $groups }}
{{- $roles = append $roles (printf "%s=%s" $role (replace "," "\\," .)) }}
{{- end }}
{{- end }}
{{- if and (or $oidc.issuer $oidc.clientId $roles) (not (and $oidc.issuer $oidc.clientId $oidc.secretName $roles .Values.dashboard.url)) }}
{{- fail "a sign-in needs dashboard.url, and issuer, clientId, secretName and roles in dashboard.oidc" }}
{{- end }}
{{- range $setting := list "JOIN" "HOST" "ALIASES" "ZONE" "DATA" "SECRET_FILE" "TLS_DIR" "BASE_PORT" }}
{{- if hasKey $.Values.env (print "SHARDGLASS_" $setting) }}
{{- fail (printf "env.SHARDGLASS_%s is the chart's own setting: remove it" $setting) }}
{{- end }}
{{- end }}
# The list of machines is outside the pod template, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-machines
  {{- include "shardglass.metadata" . | nindent 2 }}
data:
  join: {{ include "shardglass.machines" . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  {{- include "shardglass.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No pod is ready without a majority, so none may wait for another to be ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "shardglass.machineLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "shardglass.machineLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "shardglass.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- $machines := dict "matchLabels" (include "shardglass.machineLabels" . | fromYaml) }}
      {{- $sameNode := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $machines }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.nodes "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $sameNode }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $sameNode }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ toJson $machines }}
      containers:
        - name: shardglass
          {{- include "shardglass.container" . | nindent 10 }}
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: SHARDGLASS_HOST
              value: $(POD_NAME).{{ include "shardglass.peers" . }}
            - name: SHARDGLASS_JOIN
              valueFrom:
                configMapKeyRef: { name: {{ $name }}-machines, key: join }
            - name: SHARDGLASS_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ .Values.zoneLabel }}']
            # A volume's root may be writable by all, which a data folder must not be.
            - name: SHARDGLASS_DATA
              value: /data/shardglass
            - name: SHARDGLASS_SECRET_FILE
              value: /secret/cluster.secret
            {{- if $tlsSecret }}
            - name: SHARDGLASS_TLS_DIR
              value: /tls
            {{- else }}
            - name: SHARDGLASS_ALIASES
              value: {{ include "shardglass.aliases" . | quote }}
            {{- end }}
            {{- with (.Values.dashboard).url }}
            - name: SHARDGLASS_ADVERTISE
              value: {{ quote . }}
            {{- end }}
            {{- if $oidc.issuer }}
            - name: SHARDGLASS_OIDC_ISSUER
              value: {{ quote $oidc.issuer }}
            - name: SHARDGLASS_OIDC_CLIENT_ID
              value: {{ quote $oidc.clientId }}
            - name: SHARDGLASS_OIDC_CLIENT_SECRET_FILE
              value: /oidc/client-secret
            - name: SHARDGLASS_OIDC_ROLES
              value: {{ join "," $roles | quote }}
            {{- if $oidc.caConfigMapName }}
            - name: NODE_EXTRA_CA_CERTS
              value: /oidc/ca.crt
            {{- end }}
            {{- end }}
            {{- include "shardglass.env" .Values.env | indent 12 }}
          {{- with .Values.envSecretName }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: agent, containerPort: 4100 }
            - { name: api, containerPort: 4200 }
            - { name: etcd, containerPort: 4379 }
            - { name: dashboard, containerPort: 4400 }
          readinessProbe:
            httpGet: { scheme: HTTPS, port: agent, path: /readyz/rollout }
            periodSeconds: 2
            # A pod that fails just after its start still stops a rollout. Up to Kubernetes 1.34,
            # minReadySeconds would not do that under the policy Parallel.
            successThreshold: 4
            timeoutSeconds: 5
          # The agent restarts its own children. This probe is for an agent that hangs.
          livenessProbe:
            httpGet: { scheme: HTTPS, port: agent, path: /healthz }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          lifecycle:
            # The Service stops sending new connections before the ports close.
            preStop:
              exec: { command: [sleep, '3'] }
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if $oidc.issuer }}
            - { name: oidc, mountPath: /oidc, readOnly: true }
            {{- end }}
            {{- include "shardglass.credentialMounts" . | nindent 12 }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if $oidc.issuer }}
        # Optional, so that a wrong name stops only the sign-in.
        - name: oidc
          projected:
            defaultMode: 0440
            sources:
              - secret: { name: {{ quote $oidc.secretName }}, optional: true }
              {{- with $oidc.caConfigMapName }}
              - configMap: { name: {{ quote . }}, optional: true }
              {{- end }}
        {{- end }}
        {{- include "shardglass.credentialVolumes" (dict "root" . "isOptional" false) | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
---
# Any two machines may hold the majority of a group.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote $name }}
  {{- include "shardglass.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "shardglass.machineLabels" . | nindent 6 }}
