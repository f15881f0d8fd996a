apiVersion: v1
kind: Service
metadata: {{- include "trine.metadata" (dict "root" . "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "trine.selector" . | nindent 4 }}
  ports:
    {{- $open := include "trine.clientPorts" . | fromYaml }}
    {{- range $key, $port := .Values.service.ports }}
    {{- $name := kebabcase $key }}
    {{- if hasKey $open $name }}
    - name: {{ $name }}
      port: {{ $port }}
      targetPort: {{ $name }}
      {{- if hasPrefix "http" $name }}
      appProtocol: {{ $name }}
      {{- end }}
    {{- end }}
    {{- end }}
---
# This Service gives each pod a DNS name before it is ready, because the nodes must reach each other to start.
apiVersion: v1
kind: Service
metadata: {{- include "trine.metadata" (dict "root" . "suffix" "-nodes" "component" "discovery") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "trine.selector" . | nindent 4 }}
  ports:
    - {name: nodes, port: 7400, targetPort: nodes}
    - {name: broker, port: 10911, targetPort: broker}
    {{- if .Values.metrics.enabled }}
    - {name: metrics, port: 15692, targetPort: metrics}
    {{- end }}
