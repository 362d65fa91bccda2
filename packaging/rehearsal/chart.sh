#!/usr/bin/env bash
# Lints and publishes the Helm chart, and renders the pulled one. `make test-containers` tests its templates.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

use_helm
start_container_registry
export CHART_REPOSITORY=oci://$address/charts CHART_USERNAME=owner CHART_PASSWORD=$SECRET HELM_CACHE_HOME=$WORK/cache
expect_failure "set IMAGE_REPOSITORY" publish chart
export IMAGE_REPOSITORY=owner/raftsman
CHART_PASSWORD=wrong expect_failure "cannot tell whether" publish chart
expect_success "published $address/charts/raftsman:$version" publish chart
expect_nothing_published "$WORK/registry" publish chart

enter_empty_project
helm pull "$CHART_REPOSITORY/raftsman" --version "$version" --username owner --password "$SECRET" > /dev/null 2>&1
expect_success "image: owner/raftsman:$version" helm template jobs "raftsman-$version.tgz" --set insecure=true
