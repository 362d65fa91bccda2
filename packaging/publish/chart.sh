#!/usr/bin/env bash
# Publishes the Helm chart as CHART_REPOSITORY/raftsman, with IMAGE_REPOSITORY as its default image. Helm has no default registry, so
# CHART_REPOSITORY has the form oci://HOST/PATH.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
require_settings CHART_REPOSITORY CHART_USERNAME CHART_PASSWORD
[[ $CHART_REPOSITORY == oci://*/* ]] || fail "CHART_REPOSITORY is $CHART_REPOSITORY, but it must have the form oci://HOST/PATH"
[ -n "${IMAGE_REPOSITORY:-}" ] || fail "the chart must name a published image; set IMAGE_REPOSITORY"
command -v skopeo > /dev/null || "$REPOSITORY/scripts/test/apt.sh" install skopeo
use_helm

chart=${CHART_REPOSITORY#oci://}/raftsman:$version
manifest=$(read_manifest "$chart" "$CHART_USERNAME:$CHART_PASSWORD")
if [ -n "$manifest" ]; then
    [[ $manifest == *helm.config* ]] || fail "$chart exists, but it is not a chart; the chart and the image need different repositories"
    report "$chart is already published"
    exit
fi

export_commit "$work" packaging/helm/raftsman
cd "$work/packaging/helm"
cp "$REPOSITORY/LICENSE" raftsman
sed -i "s,^  repository: raftsman$,  repository: $IMAGE_REPOSITORY," raftsman/values.yaml
helm lint --quiet --strict raftsman --set insecure=true
helm package raftsman
export HELM_REGISTRY_CONFIG=$work/registry.json
helm registry login "${chart%%/*}" --username "$CHART_USERNAME" --password-stdin <<< "$CHART_PASSWORD"
helm push "raftsman-$version.tgz" "$CHART_REPOSITORY"
report "published $chart"
