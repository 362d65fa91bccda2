#!/usr/bin/env bash
# Lints shell scripts with shellcheck, Python with ruff and mypy, and GitHub workflows with actionlint. It installs missing linters.
set -euo pipefail
cd "$(dirname "$0")/../.."

ACTIONLINT=1.7.12
tools=$(scripts/tools/python-env.sh lint)
# actionlint also runs shellcheck.
export PATH=$tools/bin:$PATH

# What a release has stored is never changed.
STORED='tests/released/*/inputs/*'
git ls-files -z -- '*.sh' .ci/run packaging/raftsman-setup ":!$STORED" | xargs -0 shellcheck
echo "shellcheck: ok"
ruff check --quiet --cache-dir "$tools/ruff-cache" --extend-exclude "$STORED" .
echo "ruff: ok"
scripts/lint/lint-python.sh

actionlint=$(command -v actionlint || scripts/lint/go-tool.sh actionlint "$ACTIONLINT" "github.com/rhysd/actionlint/cmd/actionlint@v$ACTIONLINT")
"$actionlint" .github/workflows/*.yml
echo "actionlint: ok"
