#!/usr/bin/env bash
# Tests the clients for other languages: client/test.sh PATH_TO_MERIDIAN [LANGUAGE...], by default python, node, go, java and rust.
# Linters, types and unit tests of all languages run side by side; then all clients run against real members (client/conformance). Linters
# are installed in a temporary directory; the languages themselves must be there.
# SLOW=1 adds real frameworks, nginx and larger doses. EARLIER_PROGRAM=PATH adds members and agents of that release.
set -euo pipefail
program=$(realpath "${1:?usage: client/test.sh PATH_TO_MERIDIAN [LANGUAGE...]}")
shift
earlier=${EARLIER_PROGRAM:+$(realpath "$EARLIER_PROGRAM")}
[ $# -gt 0 ] || set -- python node go java rust
cd "$(dirname "$0")"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
export PYTHONDONTWRITEBYTECODE=1 RUFF_NO_CACHE=true MYPY_CACHE_DIR=$scratch/mypy

# These packages are built from their own folders, and the tools for them do not follow links.
for copy in {python,node,go}/LICENSE; do cmp ../LICENSE "$copy"; done

check_python() {
  (cd python && ruff format --check --quiet . && ruff check --quiet . && mypy && PYTHONPATH=src python3 -m unittest discover --quiet tests)
}

check_node() {
  cd node
  npm ci --ignore-scripts --silent
  npm run --silent check
  npm test --silent
  npm run --silent declare -- --outDir "$scratch/types"
  diff -r types "$scratch/types" || { echo "client/node/types is old: run \`npm run declare\` in client/node and commit the result" >&2; exit 1; }
}

check_go() {
  cd go
  [ -z "$(gofmt -l .)" ] || { gofmt -d . && exit 1; }
  # The benchmark would download the SDK that it compares with.
  for module in $(find . -name benchmark -prune -o -name go.mod -exec dirname {} \;); do
    (cd "$module" && go vet ./... && go test ./...)
  done
}

check_java() {
  mvn --quiet --batch-mode --file java test
}

# Only login shells may find the archive of Go, and .ci/install installs it beside the other results of the build.
command -v go >/dev/null || export PATH=$PATH:/usr/local/go/bin:$(realpath ..)/target/go/bin
# The client is pure Go and needs no C compiler.
export CGO_ENABLED=0
adapter=../target/debug/examples/conformance
missing=() languages=() adapters=()
for language in "$@"; do
  case $language in
    python) tool=python3 ;;
    node) tool=npm ;;
    go) tool=go ;;
    java) tool=mvn ;;
    rust) tool=$adapter ;;
    *) echo "unknown language: $language" >&2; exit 2 ;;
  esac
  command -v "$tool" >/dev/null || missing+=("$language needs $tool")
  adapters+=("--language=$language")
  [ "$language" = rust ] || languages+=("$language")
done
if [ ${#missing[@]} -gt 0 ]; then
  printf '%s\n' "${missing[@]}" >&2
  echo "Install what is missing, or name the languages to test. For rust: cargo build -p meridian-openfeature --example conformance" >&2
  exit 1
fi

python3 -m venv "$scratch/python"
export PATH=$scratch/python/bin:$PATH
pip install --quiet --disable-pip-version-check mypy==2.5.0 ruff==0.17.9 cryptography openfeature-sdk pydantic hvac python-dotenv pyyaml

checks=()
for language in "${languages[@]}"; do
  (set -e; "check_$language") >"$scratch/$language.log" 2>&1 &
  checks+=("$language:$!")
done
status=0
for check in "${checks[@]}"; do
  wait "${check#*:}" || { status=1; echo "the checks of client/${check%:*} failed:"; cat "$scratch/${check%:*}.log"; }
done
# All scenarios with all languages need about twice the time, so only the slow run has them.
if [ -n "${SLOW:-}" ]; then adapters+=(--slow --at-once 4); else adapters+=(--divide); fi
[ -z "$earlier" ] || adapters+=(--old-program "$earlier")
# Hosts of CI can be slow and busy; what takes too long there is measured elsewhere.
CONFORMANCE_PATIENCE=${CONFORMANCE_PATIENCE:-3} conformance/run.py "$program" "${adapters[@]}" || status=1
exit "$status"
