# Runs its arguments with their own network, mounts, processes and temporary files. See sandbox.rs.
set -eu
TMPDIR=$(mktemp -d -t chaos-XXXXXX)
export TMPDIR
unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY

clean_up() {
    trap '' HUP INT TERM
    for job in $(jobs -p); do kill -KILL "$job" || true; done
    wait
    # Killed processes can still write files for a moment.
    rm -rf "$TMPDIR" || { sleep 2 && rm -rf "$TMPDIR"; }
}
trap 'clean_up 2> /dev/null' EXIT
trap 'exit 143' HUP INT TERM

# The inner shell stays as process 1, and reaps orphans. Before it mounts /proc, it sees its outer id there.
setpriv --pdeathsig KILL unshare --net --mount --pid --kill-child sh -ec '
    read -r outer_id _ < /proc/self/stat
    mount -n -t proc proc /proc
    mount -n -t tmpfs tmpfs /run
    echo "127.0.0.1 localhost $(uname -n)" > /run/hosts
    mount -n --bind /run/hosts /etc/hosts
    echo "$outer_id" > /run/chaos-sandbox
    "$@"
    exit' sandbox "$@" <&0 &
wait "$!"
