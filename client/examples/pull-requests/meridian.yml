# A workflow for GitHub Actions: .github/workflows/meridian.yml in the repository with the directory `conf`.
# It stores no secret: the command line fetches the JWT of the job. See docs/pull-requests.md.
name: Meridian
on:
  pull_request:
    paths: ["conf/**"]
  push:
    branches: [main]
    paths: ["conf/**"]

permissions:
  contents: read
  id-token: write
  pull-requests: write

# Merges are applied one after the other.
concurrency: meridian-${{ github.ref }}

env:
  MERIDIAN_ENDPOINTS: ${{ vars.MERIDIAN_ENDPOINTS }}
  GH_TOKEN: ${{ github.token }}

jobs:
  meridian:
    # A runner that has the program `meridian` and reaches the members.
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4

      - id: plan
        if: github.event_name == 'pull_request'
        run: |
          status=0
          meridian plan -f conf --prune --format markdown >"$RUNNER_TEMP/plan.md" || status=$?
          cat "$RUNNER_TEMP/plan.md" >>"$GITHUB_STEP_SUMMARY"
          if [ -s "$RUNNER_TEMP/plan.md" ]; then
            gh pr comment "$GITHUB_HEAD_REF" --body-file "$RUNNER_TEMP/plan.md" --edit-last --create-if-none
          fi
          exit "$status"

      - id: apply
        if: github.event_name == 'push'
        run: |
          # A repeated job of an earlier commit would take back the later ones.
          git fetch --quiet origin main
          if ! git diff --quiet HEAD FETCH_HEAD -- conf; then
            echo "main has a newer configuration, which its own job applies"
            exit 0
          fi
          # Without a pull request this is empty, and nothing is applied.
          url=$(gh api "repos/$GITHUB_REPOSITORY/commits/$GITHUB_SHA/pulls" --jq '.[0].html_url // ""')
          meridian apply -f conf --prune --reason="$(git log -1 --format=%s)" --reviewed-at "$url" --commit "$GITHUB_SHA"
