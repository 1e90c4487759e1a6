{{- define "mw.nginxAnnotations" -}}
nginx.ingress.kubernetes.io/backend-protocol: HTTPS
nginx.ingress.kubernetes.io/proxy-ssl-secret: {{ .Release.Namespace }}/{{ include "mw.name" . }}-ca
nginx.ingress.kubernetes.io/proxy-ssl-name: {{ include "mw.apiHost" . }}
nginx.ingress.kubernetes.io/proxy-ssl-verify: "on"
nginx.ingress.kubernetes.io/proxy-ssl-verify-depth: "20" # Each rotation of the CA lengthens the chain.
nginx.ingress.kubernetes.io/proxy-connect-timeout: "1" # A node without power does not refuse connections.
nginx.ingress.kubernetes.io/proxy-ssl-protocols: TLSv1.2 TLSv1.3
nginx.ingress.kubernetes.io/proxy-body-size: "0" # The master limits request bodies itself.
{{- end -}}

{{- with .Values.ingress }}
{{- if .enabled }}
{{- $host := required "ingress.enabled needs ingress.host" .host -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "mw.metadata" (list $ "api" "api" (dict "annotations" (include "mw.nginxAnnotations" $ | fromYaml)) .) | nindent 2 }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls: # Every request carries a token.
    - hosts: [{{ quote $host }}]
      {{- with .tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: {{ include "mw.name" $ }}-api, port: {name: https}}}
{{- end }}
{{- end }}
