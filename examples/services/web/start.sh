# Starts nginx in the program's home, where the link `secrets` leads to the files of its task.
set -e
cp nginx.conf ~
ln -s "$LEASTWISE_SECRETS_DIR" ~/secrets
exec /usr/sbin/nginx -e stderr -p ~ -c nginx.conf
