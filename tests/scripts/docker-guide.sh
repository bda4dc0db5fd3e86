# Runs every command of docs/guides/docker.md, and checks what each section promises.
# `tests/scripts/docker` sources this file, and provides the engine and the helper functions.
#
# shellcheck shell=bash disable=SC2154

guide=$here/docs/guides/docker.md
upstream=$scratch/upstream
clone=$scratch/clone
blocks_run=0

export HOME=$scratch/home MEETPOINT_IMAGE=meetpoint-guide DOCKER_BUILDKIT=0 COMPOSE_DOCKER_CLI_BUILD=0
export GIT_AUTHOR_NAME=test GIT_AUTHOR_EMAIL=test@example.org GIT_COMMITTER_NAME=test GIT_COMMITTER_EMAIL=test@example.org
unset "${!GIT_DIR@}" "${!GIT_WORK_TREE@}" "${!GIT_INDEX_FILE@}"

# Publishes a version in the repository that the reader has cloned. Its image packs the test binary.
release() {
    sed -e "s/^ARG BUILDER=.*/ARG BUILDER=$builder/; s/^ARG BINARY=/&meetpoint/; s/^ARG VERSION=.*/ARG VERSION=$1/" \
        -e 's/^HEALTHCHECK --interval=10s/HEALTHCHECK --interval=1s/' "$here/docker/Dockerfile" >"$upstream/docker/Dockerfile"
    git -C "$upstream" add --all && git -C "$upstream" commit --quiet --message "$1" || fail "git commit"
}

# Runs a code block in a new shell on the engine's host. The arguments are the heading of its
# section and its number there. The output is in the file `said`.
run_block() {
    local block directory=$clone/docker
    block=$(awk -v heading="$1" -v wanted="$2" '
        /^```/ { inside = !inside; is_wanted = inside && $0 == "```sh" && section == heading && ++number == wanted; next }
        !inside && /^#/ { section = $0; sub(/^#+ /, "", section) }
        is_wanted' "$guide")
    [ -n "$block" ] || fail "the guide has no block $2 under '$1'"

    block=${block//docker compose/${composer[*]}}
    block=${block//203.0.113.10/$SERVER_IP}
    block=${block//revoke ID/revoke ${token_id:-}}
    [[ $block != cd* ]] || directory=$clone

    blocks_run=$((blocks_run + 1))
    (cd "$directory" && on_host bash -e -o pipefail -c "${block//sudo /}") >"$scratch/said" 2>&1 </dev/null ||
        { tail -n 20 "$scratch/said"; fail "block $2 under '$1'"; }
    await "the server" docker exec meetpoint meetpoint healthcheck || { docker logs --tail 20 meetpoint; fail "no server after '$1'"; }
}

expect_said() { grep -qE -- "$1" "$scratch/said" || { cat "$scratch/said"; fail "the output lacks '$1'"; }; }
inside() { docker exec meetpoint meetpoint "$@"; }
# Prints the HTTP status that a client on the internet gets with a token.
status_outside() {
    on alice curl --silent --insecure --output /dev/null --write-out '%{http_code}' --header "Authorization: Bearer $1" \
        "https://$SERVER_IP:8080/v1/api-tokens"
}

test_first_start() {
    run_block "First start" 1
    run_block "First start" 2
    expect_said 'effectively PUBLIC'
    expect_said '^Warnings +none'
    expect_said "^$(file_of meetpoint admin-token)"
    expect "the volume" "$(volume_of meetpoint)" meetpoint_data
    key=$(cluster_key meetpoint)
}

test_settings() {
    expect "the admin token from outside" "$(status_outside "$(file_of meetpoint admin-token)")" 200
    # As the guide says, Compose 1 can only check the settings of a stopped server.
    [[ $("${composer[@]}" version --short) != 1.* ]] || docker stop meetpoint >/dev/null
    run_block "Changing settings" 1
    expect "the admin token from outside" "$(status_outside "$(file_of meetpoint admin-token)")" 403
    docker logs meetpoint 2>&1 | grep -e '--admin-network has changed' >/dev/null || fail "the change was not logged"

    run_block "Settings in files" 1
}

test_upgrade() {
    run_block "Backup" 1
    release 2
    run_block "Upgrade" 1
    expect "the version" "$(docker inspect --format '{{index .Config.Labels "org.opencontainers.image.version"}}' meetpoint)" 2
    expect "the key after the upgrade" "$(cluster_key meetpoint)" "$key"
    expect_relayed "the guide's server, after an upgrade" meetpoint 8080
}

test_restore() {
    run_block "Restore" 1
    expect "the nodes that joined after the backup" "$(names meetpoint)" ""

    # The volume is lost, and the operator names it instead of the data directory.
    (cd "$clone/docker" && "${composer[@]}" down --volumes &&
        "${composer[@]}" run --rm -T server restore - --data /data <~/meetpoint.backup &&
        "${composer[@]}" up --detach) >"$scratch/said" 2>&1 || { cat "$scratch/said"; fail "the restore into /data"; }
    await_health meetpoint
    expect "the key after the restore" "$(cluster_key meetpoint)" "$key"
}

test_rotation() {
    local old_admin_token
    old_admin_token=$(file_of meetpoint admin-token)
    run_block "Rotating a secret" 1
    [ "$(file_of meetpoint admin-token)" != "$old_admin_token" ] || fail "the admin token is unchanged"

    token_id=$(ask meetpoint /v1/clusters/default/join-tokens | grep -o '"id":"[^"]*"' | cut -d'"' -f4)
    run_block "Rotating a secret" 2
    expect_said mpj1

    run_block "Rotating a secret" 3
    expect_said '"changed":\["relay-secret"\]'
}

test_monitoring() {
    run_block "Logs" 1
    expect_said 'configuration reloaded'
    [[ $(docker inspect --format '{{json .HostConfig.LogConfig}}' meetpoint) == *max-size* ]] || fail "the log has no limit"

    run_block "Monitoring" 1
    await_health meetpoint
    run_block "Monitoring" 2
    expect_said '^healthy'
    expect_said 'code="seed_down"} 0'
    ! grep '} [1-9]' "$scratch/said" || fail "a warning remains"
}

# A file that is mounted on its own keeps its old content if it is replaced on the host.
test_replaced_file() {
    openssl rand -hex 32 >"$scratch/secret" && chmod a+r "$scratch/secret"
    docker run --detach --name meetpoint --network host --health-interval 1s --volume "$scratch/secret:/secret:ro" \
        "$MEETPOINT_IMAGE" serve --public "$SERVER_IP" --relay-secret-file /secret >/dev/null || fail "docker run"
    await_health meetpoint

    sed -i 's/^/new/' "$scratch/secret"
    inside status >"$scratch/said"
    expect_said 'relay-secret-file was replaced on the host'
    on_host curl --silent --header "Authorization: Bearer $(file_of meetpoint admin-token)" --json '{}' \
        http://127.0.0.1:8080/v1/reload >"$scratch/said"
    expect_said config_refused

    docker restart meetpoint >/dev/null && await_health meetpoint
    inside status >"$scratch/said"
    expect_said '^Warnings +none'
    docker rm --force --volumes meetpoint >/dev/null
}

# A server whose MEETPOINT_DATA has gone missing must not start with new keys.
test_lost_data_setting() {
    docker run --detach --name meetpoint --network host --health-interval 1s --env MEETPOINT_DATA=/data/other \
        "$MEETPOINT_IMAGE" >/dev/null || fail "docker run"
    await_health meetpoint

    docker run --rm --network none --volumes-from meetpoint "$MEETPOINT_IMAGE" config explain serve >"$scratch/said" 2>&1
    expect "the exit code without MEETPOINT_DATA" $? 2
    expect_said 'set MEETPOINT_DATA=/data/other'
    docker rm --force --volumes meetpoint >/dev/null
}

mkdir -p "$HOME" "$upstream/docker"
cp "$here"/{.gitignore,.dockerignore} "$upstream"
cp "$here"/docker/{compose.yaml,example.env} "$upstream/docker"
git init --quiet "$upstream" && release 1 && git clone --quiet "$upstream" "$clone" || fail "git clone"
ln "$scratch/meetpoint" "$clone/meetpoint"

test_first_start
test_settings
test_upgrade
test_restore
test_rotation
test_monitoring
expect "the number of blocks that were run" "$blocks_run" "$(grep -c '^ *```sh' "$guide")"
expect "the changes to the clone" "$(git -C "$clone" status --short)" "?? meetpoint"

(cd "$clone/docker" && "${composer[@]}" down --volumes --timeout 1) >/dev/null 2>&1 || fail "the guide's server does not go down"
test_replaced_file
test_lost_data_setting
say "all $blocks_run code blocks of the Docker guide work"
