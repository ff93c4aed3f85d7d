{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "cordwood.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cordwood.labels" . | nindent 4 }}
spec:
  # Not more in a larger cluster: any two nodes may hold the majority of a partition's replicas, or of the voters.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "cordwood.selector" . | nindent 6 }}
{{- end }}
