{{- /*
The volumes outlive the release, so these Secrets do too. They are immutable: a tool that renders the chart without
access to the cluster generates new values each time, and must fail instead of locking the nodes out.
*/}}
{{- $secrets := list }}
{{- if not .Values.auth.existingPasswordSecret }}
  {{- $secrets = append $secrets (dict "name" (include "trine.passwordSecret" .) "key" "password"
    "given" .Values.auth.password "username" .Values.auth.username) }}
{{- end }}
{{- if not .Values.clusterSecret.existingSecret }}
  {{- $secrets = append $secrets (dict "name" (include "trine.clusterSecret" .) "key" "secret") }}
{{- end }}
{{- range $secrets }}
{{- $stored := (lookup "v1" "Secret" $.Release.Namespace .name).data | default dict }}
{{- $data := dict .key (.given | default (get $stored .key | b64dec) | default (randAlphaNum 43) | b64enc) }}
{{- with .username }}{{ $_ := set $data "username" (b64enc .) }}{{ end }}
{{- if and $stored (not (deepEqual $stored $data)) }}
  {{- fail (printf (print "Secret %s has other credentials than the values specify, and they apply only to a new cluster: "
    "change users with `trine user`, and then set auth.existingPasswordSecret") .name) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "trine.metadata" (dict "root" $ "name" .name "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
immutable: true
data: {{- toYaml $data | nindent 2 }}
{{- end }}
