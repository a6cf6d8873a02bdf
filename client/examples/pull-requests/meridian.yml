# A workflow for GitHub Actions: .github/workflows/meridian.yml in the repository with the directory `conf`.
# It stores no secret: the command line fetches the JWT of the job. See docs/pull-requests.md.
# A pull request settles a conflict with a live edit by adding the name of that change to conf/.meridian-overwrite.
# The runners need `meridian`, `git`, `gh` and `jq`, and must reach the members.
name: Meridian
on:
  pull_request:
    paths: ["conf/**"]
  push:
    branches: [main]
    paths: ["conf/**", ".github/workflows/meridian.yml"]

permissions: {}

# Merges are applied one after the other.
concurrency: meridian-${{ github.ref }}

defaults:
  run:
    shell: bash

env:
  MERIDIAN_ENDPOINTS: ${{ vars.MERIDIAN_ENDPOINTS }}
  GH_TOKEN: ${{ github.token }}
  OWNER: files
  # This commit and the earlier ones need no pull request. Set it at the start, and to accept a direct push after reading it.
  REVIEWED_UNTIL: ""

jobs:
  plan:
    if: github.event_name == 'pull_request'
    # A pull request runs its own version of this file before any review, so these runners must never apply.
    runs-on:
      group: meridian-plan
    permissions:
      contents: read
      id-token: write
      pull-requests: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false

      - env:
          NUMBER: ${{ github.event.pull_request.number }}
        run: |
          plan=$RUNNER_TEMP/plan.md issues=repos/$GITHUB_REPOSITORY/issues status=0
          meridian plan -f conf --owner "$OWNER" --prune --format markdown >"$plan" || status=$?
          if [ ! -s "$plan" ]; then
            # The plan of an earlier commit must not stay.
            printf '<!-- meridian plan %s -->\nThe plan has failed; the log of the job says why.\n' "$OWNER" >"$plan"
          fi
          cat "$plan" >>"$GITHUB_STEP_SUMMARY"
          # All workflows comment as the same user, so only the first line identifies the comment.
          id=$(gh api --paginate "$issues/$NUMBER/comments" | jq -s --arg mark "$(head -n 1 "$plan")" '
            first(.[][] | select(.user.login == "github-actions[bot]" and (.body | startswith($mark))) | .id)')
          if [ -n "$id" ]; then
            gh api --silent --method PATCH "$issues/comments/$id" --field "body=@$plan"
          else
            gh api --silent "$issues/$NUMBER/comments" --field "body=@$plan"
          fi
          exit "$status"

  apply:
    if: github.event_name == 'push'
    # Allow this group only for this workflow on main.
    runs-on:
      group: meridian-apply
    permissions:
      contents: read
      id-token: write
      pull-requests: read
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0

      - run: |
          paths=(conf .github/workflows/meridian.yml)
          # A repeated job of an earlier commit would take back the later ones.
          git fetch --quiet origin main
          if ! git diff --quiet HEAD FETCH_HEAD -- "${paths[@]}"; then
            echo "main has a newer configuration, which its own job applies"
            exit 0
          fi

          # Earlier jobs can have failed or been skipped. The history of the cluster knows what this job has applied last.
          me=$(meridian access whoami -o json | jq -r .actor)
          last=$(meridian config history --find "$me apply-$OWNER-" -o json | jq -r --arg me "$me" --arg owner "$OWNER" '
            first(.changes[] | select(.author == $me and .id[:-9] == "apply-" + $owner)
              | .reason | capture("[(]commit (?<hash>[0-9a-f]+)[)]$").hash)')
          commits=$(git rev-list --first-parent --reverse --ignore-missing HEAD \
            ${last:+"^$last"} ${REVIEWED_UNTIL:+"^$REVIEWED_UNTIL"} -- "${paths[@]}")
          if [ -z "$commits" ]; then
            echo "this commit is applied already"
            exit 0
          fi

          reviews=()
          for commit in $commits; do
            url=$(gh api "repos/$GITHUB_REPOSITORY/commits/$commit/pulls" |
              jq -r 'first(.[] | select(.merged_at and .base.ref == "main") | .html_url)')
            if [ -z "$url" ]; then
              echo "::error::$commit has no merged pull request. Read it, then name it as REVIEWED_UNTIL in a pull request."
              exit 1
            fi
            reviews+=(--reviewed-at "$url")
          done
          meridian apply -f conf --owner "$OWNER" --prune "${reviews[@]}" --commit "$GITHUB_SHA" \
            --reason="$(git log -1 --format=%s) (commit $GITHUB_SHA)"
