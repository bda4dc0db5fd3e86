# Checks that Compose installations keep their data. `tests/scripts/docker --upgrade` sources this
# file, and provides the engine, the image and the helper functions.
#
# shellcheck shell=bash disable=SC2154

# The commit from which the installations get their original Compose files.
RELEASE=b251ff0d

quietly() { "$@" >"$scratch/output" 2>&1 || { tail -n 20 "$scratch/output"; fail "$*"; }; }

# Prints the cluster's public key once the server of this service is ready.
key_of() {
    await "$1" operate "$1" meetpoint healthcheck && cluster_key "$(container_of "$1")"
}

# Starts a released file with the Compose in `installer`. Then replaces the files while the
# containers are running, and repeats the command with `composer`. Other arguments are for Compose.
test_upgrade() {
    local file=$1
    local volume=$2
    local options=(--file "$file" "${@:3}")
    local service=server
    local key
    [[ $file != *cluster* ]] || service=a

    cp "$scratch"/released/compose*.yaml "${file%/*}"
    quietly "${installer[@]}" "${options[@]}" up --detach
    [ "$service" = server ] || await "three servers" three_vote a || fail "$file: no three voters"
    key=$(key_of "$service") || fail "the released $file does not start"

    cp "$here"/docker/compose*.yaml "${file%/*}"
    quietly "${composer[@]}" "${options[@]}" up --detach
    expect "$file: the key after the upgrade" "$(key_of "$service")" "$key"

    # Compose can carry a volume over from the previous container, which would hide a changed name.
    quietly "${composer[@]}" "${options[@]}" down --timeout 1
    quietly "${composer[@]}" "${options[@]}" up --detach
    expect "$file: the key in a new container" "$(key_of "$service")" "$key"
    expect "$file: the volume" "$(volume_of "$(container_of "$service")")" "$volume"

    quietly "${composer[@]}" "${options[@]}" down --volumes --timeout 1
    say "$file keeps $volume (installed with ${installer[*]}, upgraded with ${composer[*]})"
}

# Moves an installation to its own project with the manual's commands, and then removes an
# unrelated project that has the same directory, service and volume names.
test_own_project() {
    local commands key
    quietly "${composer[@]}" --file docker/compose.yaml up --detach
    key=$(key_of server) || fail "compose.yaml does not start"

    commands=$(sed -n '/^docker compose .* down$/,/ up --detach$/p' "$here/docs/guides/deployment.md")
    quietly bash -e -o pipefail -c "${commands//docker compose/${composer[*]}}"
    expect "the key after the move" "$(key_of server)" "$key"

    mkdir -p other/docker
    echo '{services: {server: {image: meetpoint, volumes: ["data:/data"]}}, volumes: {data: {}}}' >other/docker/compose.yaml
    quietly "${composer[@]}" --file other/docker/compose.yaml down --volumes --remove-orphans
    expect "the key after the removal of another project" "$(key_of server)" "$key"

    quietly "${composer[@]}" --file docker/compose.yaml down --volumes --timeout 1
    rm docker/.env
    say "an installation moves to its own project, where another project cannot remove it"
}

[ ${#composer[@]} -gt 0 ] || exit 3
mkdir "$scratch/released" "$checkout/copied"
git -C "$here" archive "$RELEASE:docker" | tar --extract --directory "$scratch/released" ||
    { say "needs a clone that contains the commit $RELEASE"; exit 3; }
cd "$checkout" || exit 1

test_own_project

installer=("${composer[@]}")
test_upgrade docker/compose.yaml docker_data
test_upgrade docker/compose.yaml flag_data --project-name flag
COMPOSE_PROJECT_NAME=variable test_upgrade docker/compose.yaml variable_data
test_upgrade copied/compose.yaml copied_data
MEETPOINT_EXTERNAL_IP=$SERVER_IP test_upgrade docker/compose.bridge.yaml docker_data
http_port=443 MEETPOINT_PUBLIC=$SERVER_IP MEETPOINT_ACME=false test_upgrade docker/compose.https.yaml docker_data

# Only Compose 1 can start the released cluster file.
if [[ $(docker-compose version --short 2>/dev/null) == 1.* ]]; then
    installer=(docker-compose)
    test_upgrade docker/compose.yaml docker_data
    test_upgrade docker/compose.cluster.yaml docker_a

    composer=(docker-compose)
    test_upgrade docker/compose.cluster.yaml docker_a
    MEETPOINT_EXTERNAL_IP=$SERVER_IP test_upgrade docker/compose.bridge.yaml docker_data
else
    say "not tested: upgrades of installations made with Compose 1 (needs that docker-compose)"
fi
