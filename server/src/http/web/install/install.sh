#!/bin/sh
# Installs Meetpoint from the server that has sent this script, and logs this machine in. `meetpoint invite` prints the line that runs it.
#
#   sh -s -- [URL] [INVITATION] [--cluster NAME] [--name NAME] [FLAGS]
#
# FLAGS are those of `meetpoint up`, such as --offer ssh=22: with any, it is installed as a service. The program goes to
# $MEETPOINT_INSTALL_DIR, else to /usr/local/bin for root and to ~/.local/bin for other users. The invitation of a seed (mpi1...) installs
# `meetpoint seed` as a service instead, and FLAGS are its flags.
#
# The braces make the shell read all of this before it runs any of it, so a script that is cut off does nothing.
{
    set -eu

    url='@URL@'
    programs='@PROGRAMS@'

    say() { printf 'meetpoint: %s\n' "$*" >&2; }
    fail() {
        say "$@"
        exit 1
    }
    have() { command -v "$1" >/dev/null 2>&1; }

    # The kernel decides, because the programs for Linux are static.
    find_system() {
        os=$(uname -s | tr '[:upper:]' '[:lower:]')
        processor=$(uname -m)
        case $os in
            darwin)
                os=macos
                # Under Rosetta, uname says x86_64.
                [ "$(sysctl -n hw.optional.arm64 2>/dev/null)" != 1 ] || processor=aarch64 ;;
            mingw* | msys* | cygwin*) fail "on Windows, use the PowerShell install command instead" ;;
        esac
        case $processor in
            amd64) processor=x86_64 ;;
            arm64 | armv8l) processor=aarch64 ;;
        esac
        system=$os-$processor
    }

    # Sets $file and $hash.
    find_program() {
        [ -n "$programs" ] || fail "this server has no binaries to download; ask its operator to provide them with --binaries"
        line=$(printf '%s\n' "$programs" | grep "^$system ") ||
            fail "the server has no binary for $system; available platforms: $(printf '%s' "$programs" | cut -d' ' -f1 | tr '\n' ' ')(see --binaries)"
        hash=${line##* }
        file=${line#* }
        file=${file% *}
    }

    find_folder() {
        if [ -n "${MEETPOINT_INSTALL_DIR:-}" ]; then
            folder=$MEETPOINT_INSTALL_DIR
        elif [ "$(id -u)" = 0 ]; then
            folder=/usr/local/bin
        else
            home=${HOME:-$(grep "^[^:]*:[^:]*:$(id -u):" /etc/passwd | cut -d: -f6)}
            [ -n "$home" ] || fail "cannot determine your home directory; set MEETPOINT_INSTALL_DIR to the directory to install to"
            folder=$home/.local/bin
        fi
        if ! mkdir -p "$folder" 2>/dev/null || [ ! -w "$folder" ]; then
            fail "cannot write to $folder; choose another directory, for example with \`| MEETPOINT_INSTALL_DIR=/opt/bin sh\`"
        fi
    }

    sha256() {
        if have sha256sum; then
            sha256sum
        elif have shasum; then
            shasum -a 256
        else
            openssl dgst -sha256 -r
        fi | cut -d' ' -f1
    }

    # The hash vouches for the file, so the certificate need not. The shell opens the file, because a confined curl may not.
    fetch_program() {
        for pause in 5 10 20 last; do
            ! curl -gfsSk --connect-timeout 20 --speed-limit 1 --speed-time 60 "$url/programs/$file" >"$download" || return 0
            [ "$pause" != last ] || fail "failed to download the binary to $folder; nothing was installed"
            say "download failed; retrying in $pause seconds"
            sleep "$pause"
        done
    }

    # The files are created beside the program: /tmp may forbid execution, and SELinux would keep its label.
    install_program() {
        have sha256sum || have shasum || have openssl || fail "cannot verify the download; install sha256sum and try again"
        new=$folder/.meetpoint.$$
        trap 'rm -f "$new" "$new.gz"' EXIT
        trap 'exit 130' INT TERM HUP
        case $file in
            *.gz) download=$new.gz ;;
            *) download=$new ;;
        esac
        say "downloading Meetpoint for $system"
        fetch_program
        [ "$(sha256 <"$download")" = "$hash" ] || fail "checksum mismatch: the download is corrupt or the binary on the server has changed; run the install command again"
        [ "$download" = "$new" ] || gzip -dc <"$download" >"$new" || fail "failed to decompress the binary in $folder; nothing was installed"
        chmod 755 "$new"
        version=$("$new" --version) ||
            fail "failed to run the downloaded binary; $folder may be mounted noexec, or the server may need to provide static binaries (--binaries)"
        # A rename, because the former program may be running.
        mv -f "$new" "$folder/meetpoint"
        say "installed $version to $folder"
    }

    # Sets $command to the word by which this user's shell starts the program.
    find_command() {
        command=meetpoint
        found=$(command -v meetpoint) || found=
        [ "$found" != "$folder/meetpoint" ] || return 0
        command=$folder/meetpoint
        if [ -n "$found" ]; then
            say "$found takes precedence in your PATH; remove it, or run $command instead"
        else
            say "$folder is not in your PATH; add this line to your shell profile: export PATH=\"$folder:\$PATH\""
        fi
    }

    case ${1:-} in
        https://*)
            url=$1
            shift ;;
    esac
    invitation=
    case ${1:-} in
        '' | -*) ;;
        *)
            invitation=$1
            shift ;;
    esac
    # The program reads these variables. The remaining flags stay in "$@".
    count=$#
    while [ "$count" -gt 0 ]; do
        case $1 in
            --cluster=*) export MEETPOINT_CLUSTER="${1#*=}" ;;
            --name=*) export MEETPOINT_NAME="${1#*=}" ;;
            --cluster | --name)
                [ "$count" -gt 1 ] || fail "$1 requires a value"
                if [ "$1" = --name ]; then export MEETPOINT_NAME="$2"; else export MEETPOINT_CLUSTER="$2"; fi
                shift
                count=$((count - 1)) ;;
            *) set -- "$@" "$1" ;;
        esac
        shift
        count=$((count - 1))
    done

    find_system
    find_program
    find_folder
    install_program
    find_command
    case $invitation in
        mpi1*)
            "$folder/meetpoint" seed --install "$invitation" "$@" </dev/null
            exit ;;
    esac
    [ -z "$invitation" ] || "$folder/meetpoint" login "$url" "$invitation" </dev/null
    if [ $# -gt 0 ]; then
        "$folder/meetpoint" up --install "$@" </dev/null
    elif [ -n "$invitation" ]; then
        say "to allow SSH access from your other machines, run: $command up --install --offer ssh=22"
    fi
}
