{{- $name := include "shardglass.name" . }}
# For applications: the ready machines.
apiVersion: v1
kind: Service
metadata:
  name: {{ quote $name }}
  {{- include "shardglass.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "shardglass.machineLabels" . | nindent 4 }}
  ports:
    - { name: api, port: 4200, targetPort: api }
    - { name: etcd, port: 4379, targetPort: etcd }
---
# For browsers. Every machine passes them on to a dashboard. In an outage no machine is ready, and
# that is when the dashboard is needed.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dashboard
  {{- include "shardglass.metadata" . | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "shardglass.machineLabels" . | nindent 4 }}
  ports:
    - { name: dashboard, port: 4400, targetPort: dashboard, appProtocol: https }
---
# For peers and admins: all machines, since a machine needs both to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  {{- include "shardglass.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "shardglass.machineLabels" . | nindent 4 }}
  ports:
    - { name: agent, port: 4100, targetPort: agent }
    - { name: api, port: 4200, targetPort: api }
