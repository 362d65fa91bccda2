#!/usr/bin/env bash
# Checks the Go SDK and its recipes with gofmt, go vet and staticcheck.
set -euo pipefail
cd "$(dirname "$0")"

PATH=$(./find-go.sh):$PATH
# tools/go.mod has the version, so that the SDK's go.mod has no dependency. With -n, Go builds the tool if needed and prints its path.
staticcheck=$(go -C tools tool -n staticcheck)

unformatted=$(gofmt -l . ../../benches/sdk_peers/clients/go ../../benches/{cron_lateness,idle_workers,sweep/programs/go})
[ -z "$unformatted" ] || { echo "these files are not formatted; run gofmt -w on them: $unformatted" >&2; exit 1; }
for module in . recipes; do
    (cd "$module" && go vet ./... && "$staticcheck" -checks all ./...)
done
go vet ../../benches/cron_lateness/worker.go
go vet ../../benches/idle_workers/fleet.go
go vet ../../benches/sweep/programs/go/main.go
echo "Go lint: ok"
