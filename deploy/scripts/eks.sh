#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvs on Amazon EKS in Auto Mode, which provides machines and volumes for pods. It costs money until `down`.
#
#   eks.sh up [HELM OPTIONS]      create the cluster if there is none; push the image; install or upgrade kvs
#   eks.sh down                   delete the cluster. Volumes remain; their names are printed
#
#   REGION=eu-central-1 CLUSTER=kvs NAMESPACE=kvs KUBERNETES=1.35 IMAGE=build/image/kvs-VERSION.tar
#   ARCHIVE=s3://BUCKET/PREFIX    keep an archive in this bucket, which must exist in REGION; creates a role for it
#
#   REGION=eu-central-1 deploy/scripts/eks.sh up --set storage.replicas=6,storage.memory=16Gi,storage.disk=64Gi
set -euo pipefail
# shellcheck source=deploy/scripts/common.sh
. "$(dirname "$0")/common.sh"
KUBERNETES=${KUBERNETES:-1.35}

cluster_config() {
    cat <<YAML
apiVersion: eksctl.io/v1alpha5
kind: ClusterConfig
metadata: {name: $CLUSTER, region: $REGION, version: "$KUBERNETES"}
autoModeConfig: {enabled: true}
YAML
}

# Volumes are created in the zone of their pod, and are kept when the pod or the cluster is deleted.
storage_class() {
    cat <<'YAML'
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: kvs}
provisioner: ebs.csi.eks.amazonaws.com
parameters: {type: gp3, encrypted: "true"}
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
reclaimPolicy: Retain
YAML
}

# Without this, Auto Mode accepts the network policy of the chart, but ignores it.
network_policies() {
    cat <<'YAML'
apiVersion: v1
kind: ConfigMap
metadata: {name: amazon-vpc-cni, namespace: kube-system}
data: {enable-network-policy-controller: "true"}
YAML
}

# A role that only the service account of the archive can assume, and that reaches only its prefix.
archive_role() {
    local place=${ARCHIVE#s3://}
    cluster_config
    cat <<YAML
iam:
  withOIDC: true
  serviceAccounts:
    - metadata: {name: kvs-archive, namespace: $NAMESPACE}
      roleName: $CLUSTER-$NAMESPACE-archive
      roleOnly: true
      attachPolicy:
        Version: "2012-10-17"
        Statement:
          - {Effect: Allow, Action: ["s3:ListBucket"], Resource: "arn:aws:s3:::${place%%/*}"}
          - {Effect: Allow, Action: ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], Resource: "arn:aws:s3:::${place%/}/*"}
YAML
}

set_up_archive() { # adds to $values
    local backup=metadata.settings.plugins.service.backup
    archive_role | eksctl utils associate-iam-oidc-provider --approve --config-file -
    archive_role | eksctl create iamserviceaccount --approve --config-file -
    values+=",metadata.awsRole=arn:aws:iam::$account:role/$CLUSTER-$NAMESPACE-archive"
    values+=",$backup.to=$ARCHIVE,$backup.region=$REGION,$backup.endpoint=https://s3.$REGION.amazonaws.com"
}

push_image() { # adds to $values
    local registry=$account.dkr.ecr.$REGION.amazonaws.com version password
    version=$(sed -n 's/^appVersion: //p' "$here/../helm/kvs/Chart.yaml")
    aws ecr describe-repositories --region "$REGION" --repository-names kvs >/dev/null 2>&1 ||
        aws ecr create-repository --region "$REGION" --repository-name kvs >/dev/null
    password=$(aws ecr get-login-password --region "$REGION")
    printf %s "$password" | skopeo login --username AWS --password-stdin "$registry"
    skopeo copy "docker-archive:$archive" "docker://$registry/kvs:$version"
    values+=",image.repository=$registry/kvs"
}

[ -n "${REGION:-}" ] || die "REGION is not set, as in REGION=eu-central-1"
case ${1:-} in
    up)
        need aws eksctl kubectl helm skopeo
        find_archive
        account=$(aws sts get-caller-identity --query Account --output text)
        eksctl get cluster --name "$CLUSTER" --region "$REGION" >/dev/null 2>&1 ||
            cluster_config | eksctl create cluster --config-file -
        aws eks update-kubeconfig --name "$CLUSTER" --region "$REGION" --alias "$CLUSTER"
        { storage_class && echo --- && network_policies; } | kubectl --context "$CLUSTER" apply -f -
        values=spread=DoNotSchedule
        push_image
        [ -z "${ARCHIVE:-}" ] || set_up_archive
        install_chart "$CLUSTER" --set "$values" \
            --set metadata.storageClass=kvs,storage.storageClass=kvs,dashboard.storageClass=kvs,config.storageClass=kvs \
            "${@:2}"
        ;;
    down)
        need eksctl kubectl
        kubectl --context "$CLUSTER" get persistentvolumes -o custom-columns=VOLUME:.spec.csi.volumeHandle,OF:.spec.claimRef.name
        eksctl delete cluster --name "$CLUSTER" --region "$REGION"
        ;;
    *) die "expected up or down; see the comment at the start of $0" ;;
esac
