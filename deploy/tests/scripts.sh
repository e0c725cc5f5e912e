#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The scripts of deploy/scripts with stand-ins for kind, eksctl, aws, kubectl and skopeo, which record their
# arguments; helm is real and renders the chart with the values that the scripts set. Needs helm on PATH.
set -euo pipefail
shopt -s inherit_errexit
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "scripts: $*" >&2
    cat "$work/told" >&2
    exit 1
}

told() { grep -qF -e "$1" "$work/told" || fail "this command was not run: $1"; }

mkdir "$work/bin" && touch "$work/kvs-0.tar"
cat >"$work/stand-in" <<'SH'
#!/usr/bin/env bash
name=$(basename "$0")
echo "$name $*" >>"$WORK/told"
case "$name $*" in
    *' -') cat >"$WORK/$name.yaml" ;;
    'kind get clusters') echo other ;;
    'eksctl get cluster'*) exit 1 ;;
    'aws sts'*) echo 123456789012 ;;
    'helm upgrade --install'*) exec "$HELM" template "${@:3}" --kube-context '' >"$WORK/chart.yaml" ;;
esac
SH
chmod +x "$work/stand-in"
for name in kind eksctl aws kubectl skopeo helm; do ln -s ../stand-in "$work/bin/$name"; done
HELM=$(command -v helm)
export HELM WORK=$work IMAGE=$work/kvs-0.tar PATH=$work/bin:$PATH

bash "$here/../scripts/kind.sh" up --set storage.memory=1Gi
told "kind load image-archive $IMAGE --name kvs"
[ "$(grep -c 'role: worker, labels: {topology.kubernetes.io/zone: [abc]}' "$work/kind.yaml")" = 3 ] ||
    fail "not three zones: $(cat "$work/kind.yaml")"
grep -q 'memory_limit: 768MiB' "$work/chart.yaml" || fail "options do not reach the chart"

REGION=eu-central-1 CLUSTER=shop bash "$here/../scripts/eks.sh" up
told "docker://123456789012.dkr.ecr.eu-central-1.amazonaws.com/kvs:"
grep -q 'name: shop, region: eu-central-1' "$work/eksctl.yaml" || fail "$(cat "$work/eksctl.yaml")"
grep -q 'image: "123456789012.dkr.ecr' "$work/chart.yaml" || fail "the chart uses another image"
grep -q 'storageClassName: kvs' "$work/chart.yaml" || fail "the chart uses another storage class"
node "$here/manifests.mjs" "$work/kubectl.yaml" "$work/chart.yaml"
! grep -q serviceAccountName "$work/chart.yaml" || fail "there is a service account without an archive"
for replicas in 3 0; do
    REGION=eu-central-1 ARCHIVE=s3://backups/shop bash "$here/../scripts/eks.sh" up --set metadata.replicas=$replicas
    told "eksctl create iamserviceaccount"
    grep -qF '"arn:aws:s3:::backups/shop/*"' "$work/eksctl.yaml" || fail "$(cat "$work/eksctl.yaml")"
    sed -En '/^kind: (ServiceAccount|StatefulSet)$/,/^---/p' "$work/chart.yaml" >"$work/servers.yaml"
    for text in 'role-arn: "arn:aws:iam::123456789012:role/kvs-kvs-archive"' 'serviceAccountName: kvs-archive' s3://backups/shop; do
        [ "$(grep -cF "$text" "$work/servers.yaml")" = 1 ] || fail "the chart must have this once: $text"
    done
done
node "$here/manifests.mjs" "$work/chart.yaml"
! bash "$here/../scripts/eks.sh" up 2>"$work/error" || fail "eks.sh runs without a region"
grep -q 'REGION is not set' "$work/error" || fail "$(cat "$work/error")"
echo "scripts: kind.sh and eks.sh run the expected commands"
