# Starts MariaDB, and creates its data at the first start. As with its official image, the password of `root` comes from the file that a variable names.
set -eu
[ -d "$DATA/mysql" ] || mariadb-install-db --no-defaults --datadir="$DATA" --auth-root-authentication-method=normal --skip-test-db >/dev/null
{
  echo 'FLUSH PRIVILEGES;'
  printf "ALTER USER root@localhost IDENTIFIED BY '%s';\n" "$(sed "s/['\\\\]/\\\\&/g" "$MYSQL_ROOT_PASSWORD_FILE")"
} | mariadbd --no-defaults --datadir="$DATA" --bootstrap
exec mariadbd --no-defaults --datadir="$DATA" --socket="${DATA%/*}/socket" --skip-networking
