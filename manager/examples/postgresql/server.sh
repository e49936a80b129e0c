# Starts PostgreSQL, and creates its data at the first start. As with its official image, the password of `postgres` comes from the file that a variable names.
set -eu
PATH="$(ls -d /usr/lib/postgresql/*/bin | tail -n 1):$PATH"
# PostgreSQL asks for the name of its user, and the user of a task has none on this machine.
if ! getent passwd "$(id -u)" >/dev/null; then
  echo "postgres:x:$(id -u):$(id -g)::/:/bin/false" >"$PGDATA.passwd"
  export NSS_WRAPPER_PASSWD="$PGDATA.passwd" NSS_WRAPPER_GROUP=/dev/null LD_PRELOAD=libnss_wrapper.so
fi
[ -f "$PGDATA/PG_VERSION" ] || initdb --username=postgres --pwfile="$POSTGRES_PASSWORD_FILE" --auth=scram-sha-256 --no-sync >/dev/null
exec postgres -c listen_addresses= -c dynamic_shared_memory_type=mmap -k "${PGDATA%/*}"
