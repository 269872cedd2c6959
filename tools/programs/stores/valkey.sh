# shellcheck shell=bash disable=SC2034
# Valkey has the options and the commands of Redis.
# shellcheck source=tools/programs/stores/redis.sh
. "${BASH_SOURCE%/*}/redis.sh"
version=9.1.0 family=valkey
