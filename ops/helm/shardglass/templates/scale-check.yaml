{{- $name := include "shardglass.name" . }}
{{- $peers := include "shardglass.peers" . }}
{{- $keep := list }}
{{- range $i := until (int .Values.replicas) }}
{{- $keep = append $keep (printf "%s-%d.%s" $name $i $peers) }}
{{- end }}
# Refuses to remove a pod whose machine is not retired. A rollback renders no template, but runs the
# hooks of the revision that it returns to, and so with that revision's number of pods.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale
  {{- include "shardglass.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Below Helm's own timeout, for an image that cannot be pulled.
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels:
        {{- include "shardglass.labels" . | nindent 8 }}
        app.kubernetes.io/component: scale-check
    spec:
      {{- include "shardglass.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: scale-check
          {{- include "shardglass.container" . | nindent 10 }}
          command: [sh, -c]
          # Code 4: a running machine would go. Without a verdict, as in an outage or with an image
          # that lacks the command, only a lower number of pods is refused.
          args:
            - |
              shardglass check-scale
              case $? in 0) exit 0 ;; 4) exit 1 ;; esac
              IFS=,
              set -- $PRESENT_MACHINES
              [ $# -gt {{ .Values.replicas }} ] || exit 0
              echo "replicas stays at $#: the cluster has not confirmed that it can do with {{ .Values.replicas }}"
              exit 1
          env:
            # The hook runs before Helm changes this list.
            - name: PRESENT_MACHINES
              valueFrom:
                configMapKeyRef: { name: {{ $name }}-machines, key: join, optional: true }
            - name: SHARDGLASS_KEEP
              value: {{ join "," $keep | quote }}
            - name: SHARDGLASS_WITHIN
              value: .{{ $peers }}
            - name: SHARDGLASS_SECRET_FILE
              value: /secret/cluster.secret
            {{- if include "shardglass.tlsSecret" . }}
            - name: SHARDGLASS_TLS_DIR
              value: /tls
            {{- end }}
          resources: {{ (.Values.scaleCheck).resources | default dict | toJson }}
          volumeMounts:
            {{- include "shardglass.credentialMounts" . | nindent 12 }}
      volumes:
        {{- /* This very upgrade may be the one that creates them. */}}
        {{- include "shardglass.credentialVolumes" (dict "root" . "isOptional" true) | nindent 8 }}
