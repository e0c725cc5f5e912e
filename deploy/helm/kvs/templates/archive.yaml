{{- /* SPDX-License-Identifier: MIT

EKS gives the pods of this account AWS_ROLE_ARN and a token, with which they get keys for S3. */ -}}
{{- with .Values.metadata.awsRole }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kvs.name" $ }}-archive
  labels: {{- include "kvs.labels" $ | nindent 4 }}
  annotations:
    eks.amazonaws.com/role-arn: {{ . | quote }}
automountServiceAccountToken: false
{{- end }}
