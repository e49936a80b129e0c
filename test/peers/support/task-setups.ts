// Scripts that make the machine of `task-machine.ts` into another system, and jobs that use its programs.
import { existsSync } from 'node:fs'
import { program } from './needs.ts'
import type { Job } from './task-machine.ts'

/** The directory of `micromamba create -p DIRECTORY util-linux=2.36`. That package has no `setpriv`. */
const OLD = process.env['OLD_UTIL_LINUX'] ?? ''
export const lacksOldUtilLinux: string | null =
  OLD !== '' && existsSync(OLD) ? null : 'no OLD_UTIL_LINUX (util-linux 2.36 on conda-forge)'

/** These programs find their libraries beside their own path. */
export const WITH_OLD_UTIL_LINUX = `mkdir /usr/src/old && mount --bind "$OLD_UTIL_LINUX" /usr/src/old
  for each in bin/unshare bin/umount sbin/pivot_root bin/mount; do
    name=$(basename $each)
    printf '#!/bin/sh\\nexec /usr/src/old/%s "$@"\\n' $each >/usr/src/$name
    chmod 755 /usr/src/$name && replace $name /usr/src/$name
  done
  unshare --version | grep -qF 2.36`

export const UTIL_LINUX = 'setpriv unshare mount umount pivot_root'

export const withBusybox = (more = ''): string =>
  `for each in sh env cat find grep id chown ln mkdir rm rmdir ${more}; do replace $each ${program('busybox')}; done`

export const WITH_MANY_USERS_AND_SSH_SETTINGS = `mount -t tmpfs -o mode=755 test /etc/ssh/ssh_config.d
  echo 'ConnectTimeout 7' >/etc/ssh/ssh_config.d/50.conf
  seq -f 'user%g:x:20000:100::/home/user:/bin/sh' 3000 | cat /etc/passwd - | head -c -1 >/mnt/passwd
  mount --bind /mnt/passwd /etc/passwd
  umask 077`

/** Puts the worker's script into a directory, beside the script `job.sh`. */
export const installIn = (path: string): string => `mkdir -m 777 ${path} && echo 'echo ran' >${path}/job.sh
  echo "import '$main'" >${path}/worker.mjs && main=${path}/worker.mjs`

export const READ_SECRET = 'cat "$LEASTWISE_SECRETS_DIR/key"'

export const ssh: Job = { script: 'ssh -T -G 127.0.0.1 | grep connecttimeout' }

export const git: Job = {
  script: `git config --global user.name job && git config --global user.email job@example.org && cd &&
    git init -q a && git -C a commit -q --allow-empty -m first && git clone -q a b && git -C b log --format=%an`,
}
