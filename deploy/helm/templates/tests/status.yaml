{{- $http := .Values.tls.enabled | ternary "https" "http" -}}
# `helm test` logs in through the Service, and waits until the cluster is healthy.
apiVersion: v1
kind: Pod
metadata:
  {{- include "trine.metadata" (dict "root" . "suffix" "-test" "component" "test"
    "labels" (dict (printf "%s-client" (include "trine.fullname" .)) "true")
    "annotations" (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation")) | nindent 2 }}
spec:
  {{- include "trine.podDefaults" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: status
      image: {{ include "trine.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [status, --wait, 2m]
      env:
        - name: PASSWORD
          valueFrom:
            secretKeyRef: {name: {{ include "trine.passwordSecret" . | quote }}, key: {{ quote .Values.auth.existingSecretPasswordKey }}}
        - {name: TRINE_USER, value: {{ printf "%s:$(PASSWORD)" .Values.auth.username | quote }}}
        - {name: TRINE_HTTP, value: "{{ $http }}://{{ include "trine.serviceHost" . }}:{{ get .Values.service.ports $http }}"}
        {{- if .Values.tls.enabled }}
        - {name: TRINE_CA, value: /etc/trine/tls/tls.crt}
        {{- end }}
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {cpu: 500m, memory: 256Mi}
      securityContext: {{- toYaml .Values.containerSecurityContext | nindent 8 }}
      {{- if .Values.tls.enabled }}
      volumeMounts:
        - {name: tls, mountPath: /etc/trine/tls, readOnly: true}
  volumes:
    - name: tls
      projected:
        sources:
          - secret:
              name: {{ include "trine.tlsSecret" . | quote }}
              items: [{key: tls.crt, path: tls.crt}]
      {{- end }}
