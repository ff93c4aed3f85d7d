apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "cordwood.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cordwood.labels" . | nindent 4 }}
data:
  cordwood.yaml: |
    {{- include "cordwood.config" . | nindent 4 }}
