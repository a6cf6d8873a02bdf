#!/bin/sh
# Installs the files of the member @NAME@ in /etc/meridian, and starts it unless the argument is --no-start. Run it as root on the host
# of the member. It replaces the certificate and its key and the line `join`, and keeps all else that exists. This script contains secrets.
set -eu

settings=/etc/meridian
staged=$settings/.staged
backup_folder='@BACKUP_FOLDER@'
# Until this time, a first installation lets the member found the cluster. It is 0 in all other scripts.
founds_until=@FOUNDS_UNTIL@

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

stage() {
    cat > "$staged/$1"
    chgrp meridian "$staged/$1"
    chmod 0640 "$staged/$1"
}

# An archive shows that a cluster has run, even if this is a copy of the first script.
has_backups() {
    [ -n "$backup_folder" ] && ls -d "$backup_folder"/[0-9a-f]*/[0-9]*/ > /dev/null 2>&1
}

# The unit lets a member write only to its own directories.
allow_backup_folder() {
    mkdir -p /etc/systemd/system/meridian.service.d
    printf '[Unit]\nAfter=remote-fs.target\n\n[Service]\nReadWritePaths=-%s\n' "$backup_folder" \
        > /etc/systemd/system/meridian.service.d/backups.conf
    systemctl daemon-reload
}

# Nothing runs before the whole script has arrived.
main() {
    [ $# = 0 ] || [ "$*" = --no-start ] || fail "the only argument is --no-start"
    command -v meridian > /dev/null || fail "install the package of Meridian first"
    [ -z "$backup_folder" ] || [ -d "$backup_folder" ] || fail "mount the folder of the backups first: $backup_folder"
    getent passwd meridian > /dev/null ||
        useradd --system --user-group --no-create-home --home-dir /var/lib/meridian --shell /usr/sbin/nologin meridian
    umask 022
    mkdir -p "$settings"
    rm -rf "$staged"
    mkdir -m 0700 "$staged"
    trap 'rm -rf "$staged"' EXIT
    # The files.
    if [ -e "$settings/encryption.key" ] && ! cmp -s "$settings/encryption.key" "$staged/encryption.key"; then
        fail "$settings/encryption.key is another key, perhaps of another cluster; nothing was changed"
    fi
    if [ -e "$settings/node.toml" ] && ! grep -q '^name *= *"@NAME@"' "$settings/node.toml"; then
        fail "$settings/node.toml is not for the member @NAME@; nothing was changed"
    fi
    if [ ! -e "$settings/node.toml" ] && [ "$founds_until" != 0 ] && [ "$(date +%s)" -lt "$founds_until" ] && ! has_backups; then
        mkdir -p /var/lib/meridian
        touch /var/lib/meridian/found-cluster
    fi
    if [ -e "$settings/node.toml" ] && join=$(grep '^join = \[.*\]$' "$staged/node.toml"); then
        sed "s|^join = \[.*\]\$|$join|" "$settings/node.toml" > "$staged/.edited"
        stage .installed < "$staged/.edited"
        mv "$staged/.installed" "$settings/node.toml"
    fi
    mv "$staged/tls.key" "$staged/tls.crt" "$settings"
    for file in "$staged"/*; do
        installed=$settings/${file##*/}
        if [ ! -e "$installed" ]; then
            mv "$file" "$installed"
        elif ! cmp -s "$file" "$installed"; then
            echo "kept $installed, which differs from the file in this script"
        fi
    done
    sync "$settings" "$settings"/*
    [ -z "$backup_folder" ] || allow_backup_folder
    # A new member becomes ready only when the others run.
    [ $# = 1 ] || systemctl enable --now --no-block meridian
    echo "installed the member @NAME@"
}

main "$@"
