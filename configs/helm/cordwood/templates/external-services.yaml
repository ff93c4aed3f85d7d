{{- $external := .Values.listeners.external -}}
{{- $name := include "cordwood.name" . -}}
{{- if and $external.enabled (eq $external.type "NodePort") }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cordwood.labels" . | nindent 4 }}
  annotations: {{ toJson $external.annotations }}
spec:
  type: NodePort
  # With one pod on each host, a host's address then identifies a node.
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  selector:
    {{- include "cordwood.selector" . | nindent 4 }}
  ports:
    - { name: external, port: 19092, targetPort: external, nodePort: {{ int $external.nodePort }} }
{{- else if $external.enabled }}
{{- range $id := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external-{{ $id }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "cordwood.labels" $ | nindent 4 }}
  annotations: {{ toJson $external.annotations | replace "{id}" (toString $id) }}
spec:
  type: LoadBalancer
  # Keeps the client's address, for ACLs and the audit log.
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "cordwood.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - { name: external, port: {{ int $external.port }}, targetPort: external }
{{- end }}
{{- end }}
