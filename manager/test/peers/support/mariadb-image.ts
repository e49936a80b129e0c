import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { program } from '../../../../test/peers/support/needs.ts'
import type { DockerEngine } from './dockerd.ts'
import { importImage } from './import-image.ts'

/** As the official image does, it starts as root and then changes its user. It reads the secret only after that. */
const ENTRY_POINT = String.raw`#!/bin/sh
set -eu
if [ $# = 0 ]; then
  chown 999:999 /var/lib/mysql
  exec setpriv --reuid=999 --regid=999 --clear-groups "$0" as-mysql
fi
server='/usr/sbin/mariadbd --no-defaults --datadir=/var/lib/mysql --innodb-log-file-size=4M --innodb-buffer-pool-size=16M'
password=$(cat /run/secrets/mysql-root-password)
{
  echo 'CREATE DATABASE mysql;'
  echo 'USE mysql;'
  cat /usr/share/mysql/mysql_system_tables.sql
  echo 'FLUSH PRIVILEGES;'
  echo "CREATE USER root@'%' IDENTIFIED BY '$password';"
} | $server --bootstrap
echo "the password is $password"
exec $server --socket=/tmp/socket --skip-name-resolve --bind-address=0.0.0.0
`

/** Makes an image of Debian's MariaDB. The password of `root` is in `/run/secrets/mysql-root-password`. */
export async function importMariaDb(engine: DockerEngine, name: string): Promise<void> {
  const overlay = join(engine.directory, 'mariadb')
  for (const path of ['tmp', 'var/lib/mysql']) mkdirSync(join(overlay, path), { recursive: true })
  chmodSync(join(overlay, 'tmp'), 0o1777)
  writeFileSync(join(overlay, 'entry.sh'), ENTRY_POINT, { mode: 0o755 })
  await importImage(engine, name, {
    programs: [program('mariadbd'), program('setpriv'), '/bin/sh', '/bin/cat', '/bin/chown'],
    paths: ['english', 'charsets', 'mysql_system_tables.sql'].map((path) => join('/usr/share/mysql', path)),
    overlay,
    changes: ['ENTRYPOINT ["/entry.sh"]', 'VOLUME /var/lib/mysql'],
  })
}
