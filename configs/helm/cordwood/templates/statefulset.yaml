{{- include "cordwood.validate" . -}}
{{- $name := include "cordwood.name" . -}}
{{- $host := printf "$(POD_NAME).%s" (include "cordwood.domain" .) -}}
{{- $secrets := include "cordwood.secrets" . | fromYaml -}}
{{- $external := .Values.listeners.external -}}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.http.tls.secretName) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "cordwood.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-headless
  # No node becomes ready without a quorum, so they must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "cordwood.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "cordwood.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (include "cordwood.config" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
      {{- if $value }}
      {{ $field }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- $selector := dict "matchLabels" (include "cordwood.selector" . | fromYaml) }}
          {{- $sameHost := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $sameHost | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $sameHost) | toYaml | nindent 12 }}
          {{- end }}
      {{- with .Values.spreadTopologyKey }}
      topologySpreadConstraints:
        - topologyKey: {{ quote . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            {{- toYaml $selector | nindent 12 }}
      {{- end }}
      containers:
        - name: cordwood
          image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --config, /etc/cordwood/cordwood.yaml]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CORDWOOD_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- with .Values.rackLabel }}
            - name: CORDWOOD_NODE_RACK
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ . }}']
            {{- end }}
            - name: CORDWOOD_GOSSIP_ADVERTISE
              value: {{ $host }}:7946
            - name: CORDWOOD_RAFT_ADVERTISE
              value: {{ $host }}:9093
            - name: CORDWOOD_LISTENERS_INTERNAL_ADVERTISE
              value: {{ $host }}:9091
            - name: CORDWOOD_LISTENERS_CLIENT_ADVERTISE
              value: {{ $host }}:9092
            - name: CORDWOOD_HTTP_ADVERTISE
              value: {{ $host }}:8080
            {{- if and $external.enabled (eq $external.type "LoadBalancer") }}
            - name: CORDWOOD_LISTENERS_EXTERNAL_ADVERTISE
              value: {{ $external.host | replace "{id}" "$(CORDWOOD_NODE_ID)" }}:{{ int $external.port }}
            {{- else if $external.enabled }}
            - name: POD_HOST
              valueFrom:
                fieldRef:
                  fieldPath: {{ ternary "status.hostIP" "spec.nodeName" (empty $external.host) }}
            - name: CORDWOOD_LISTENERS_EXTERNAL_ADVERTISE
              {{- /* An IPv6 address needs the brackets, and an IPv4 address may have them. */}}
              value: "{{ $external.host | default "[{host}]" | replace "{host}" "$(POD_HOST)" }}:{{ int $external.nodePort }}"
            {{- end }}
            # For commands run with kubectl exec.
            - name: CORDWOOD_BROKERS
              value: {{ $host }}:9092
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: internal, containerPort: 9091 }
            - { name: kafka, containerPort: 9092 }
            - { name: raft, containerPort: 9093 }
            - { name: gossip, containerPort: 7946 }
            - { name: gossip-udp, containerPort: 7946, protocol: UDP }
            - { name: http, containerPort: 8080 }
            {{- if $external.enabled }}
            - { name: external, containerPort: 19092 }
            {{- end }}
          # The HTTP port opens once the logs are checked, which takes long after a crash.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div (int .Values.startupTimeoutSeconds) 2 }}
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /syncz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          # A node that cannot start says why in its last line.
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /var/lib/cordwood }
            - { name: config, mountPath: /etc/cordwood, readOnly: true }
            {{- /* Whole directories: the kubelet does not update a file that is mounted with subPath. */}}
            {{- range $dir, $_ := $secrets }}
            - { name: {{ $dir }}, mountPath: /secrets/{{ $dir }}, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        {{- range $dir, $secret := $secrets }}
        - name: {{ $dir }}
          secret:
            secretName: {{ quote $secret }}
            defaultMode: 288 # 0440: the files belong to root and to fsGroup
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}
