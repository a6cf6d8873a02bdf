#!/usr/bin/env bash
# Runs every target with cargo-fuzz for a short time: chaos/fuzz/short.sh [seconds for each target] [--unoptimized]
# Optimising takes most of the time of a short run; without it, fewer inputs are tried in each second.
# One binary contains all targets. Stops at the first crash, whose input is saved in chaos/fuzz/artifacts/<target>/.
# Installs cargo-fuzz if it is missing.
set -euo pipefail
cd "$(dirname "$0")/../.."
seconds=${1:-5}
case ${2:-} in
  "") profile=release ;;
  --unoptimized) profile=debug ;;
  *) echo "the second argument is --unoptimized, not $2" >&2; exit 2 ;;
esac

# CI's wrappers would only repeat the lints.
unset RUSTC_WORKSPACE_WRAPPER RUSTC_WRAPPER

not_run() { echo "fuzzing: not run: $1" >&2; exit 1; }

command -v cargo-fuzz >/dev/null \
  || CARGO_TARGET_DIR=${TMPDIR:-/tmp}/cargo-fuzz-target cargo install --quiet --debug --locked cargo-fuzz >/dev/null 2>&1 \
  || not_run "no cargo-fuzz, and it cannot be installed"

# All code is safe Rust, so a sanitizer would find nothing, and without one the targets run twice as fast.
# It also needs no nightly compiler, which can be older than the one that the crates require.
build=(fuzz build --fuzz-dir chaos/fuzz --sanitizer none)
[ "$profile" = release ] || build+=(--dev)
timeout "${MERIDIAN_FUZZ_BUILD_SECONDS:-3600}" cargo "${build[@]}" chosen
host=$(rustc -vV | sed -n 's/^host: //p')
binary=${CARGO_TARGET_DIR:-chaos/fuzz/target}/$host/$profile/chosen
begun=$SECONDS
for folder in chaos/fuzz/corpus/*/; do
  target=$(basename "$folder")
  # New inputs are saved in a separate directory, because the corpus only contains selected ones.
  found=${TMPDIR:-/tmp}/meridian-fuzz/$target
  mkdir -p "$found" "chaos/fuzz/artifacts/$target"
  MERIDIAN_FUZZ_TARGET=$target "$binary" -max_total_time="$seconds" -timeout=20 -rss_limit_mb=2048 \
    -max_len=65536 -print_final_stats=1 -artifact_prefix="chaos/fuzz/artifacts/$target/" \
    "$found" "$folder" >"$found.log" 2>&1 || { tail -60 "$found.log"; echo "fuzzing: $target failed"; exit 1; }
  grep -h 'number_of_executed_units' "$found.log" | sed "s/.*: */fuzzing: $target ran inputs: /"
done
echo "fuzzing: every target held, $((SECONDS - begun)) s"
