// The shell script of the closed view, which has only the system's directories and the paths that the host names.
// `closed-view.ts` supplies its arguments.

import { FIND_SPARE, hideSideFiles, MADE, runAsFirstProcess } from './isolation-script.ts'
import { TEMPORARY_DIRECTORIES } from './temporary-directories.ts'

/**
 * The mount point on which a task's restricted root file system is built. Every machine has it, and the task does not
 * need it.
 */
export const VIEW_ROOT = '/sys'

/** A file in `VIEW_ROOT` that covers hidden files. With `/dev/null` in its place, `cp -r` and `tar` would fail. */
export const EMPTY_FILE = '/sys/proc/empty'

export const CLOSED_HOME = '/leastwise-home'

/**
 * The system directories that a task sees in its restricted root file system. Some are included because
 * `/etc/resolv.conf` may link into them.
 */
export const SYSTEM_DIRECTORIES: readonly string[] = [
  ...['/bin', '/sbin', '/lib', '/lib32', '/lib64', '/libx32', '/usr', '/etc', '/nix/store', '/gnu/store'],
  ...['/var/lib/ca-certificates', '/run/systemd/resolve', '/run/NetworkManager', '/run/resolvconf'],
]

/**
 * `/etc/resolv.conf` may link to a file that the task does not see, as on WSL. This reads that file before `pivot_root`,
 * if everybody may read it.
 */
const READ_RESOLVER = `resolver=
[ ! -L /etc/resolv.conf ] || resolver=$(find -L /etc/resolv.conf -type f -perm -004 -exec cat {} + 2>/dev/null) || :`

/** Writes the copy where the link leads after `pivot_root`. Behind a second link, that differs from the path outside. */
const WRITE_RESOLVER = `[ -z "$resolver" ] || [ -e /etc/resolv.conf ] ||
  (each=$(readlink -m /etc/resolv.conf) && mkdir -p "\${each%/*}/" && printf '%s\\n' "$resolver" >"$each") 2>/dev/null || :`

/**
 * Sets up the mounts for a task that runs as the worker's user, and has the option `share`. The task sees only the
 * system's programs, libraries and settings, empty temporary directories, and the shared directories. All other files
 * that the worker's user can read are hidden, including files in `/etc` that are not world-readable.
 *
 * - `$1`: the mount program
 * - `$2`: the task's own mounts, as lines of fstab(5)
 * - `$3`: further such lines, which cover paths in the task's `/proc`
 * - `$4`: the options of the tmpfs that becomes the root
 * - `$5`: `UID:GID`
 * - `$6`: the number of hidden files, which follow it
 *
 * The steps are:
 *
 * 1. A tmpfs at `VIEW_ROOT` becomes the new root. The script's scratch files lie in `proc`, which step 4 covers.
 * 2. `find` lists in `proc/closed` what is not world-readable in `/etc`. The first loop covers each entry that this user
 *    can access: a directory with the empty `proc/nothing`, and a file with `EMPTY_FILE`. `find` exits with 1 if it
 *    cannot list a directory. That is accepted, because the task cannot list that directory either.
 * 3. The second loop covers only SQLite's side files. The lines in `$own` cover the hidden files themselves.
 * 4. `proc/mounts` gets the lines in `$own`, and those for the system directories, the devices and `/proc`. One
 *    `mount -a` mounts them all. In a user namespace, a mount can become read-only only if it keeps its other
 *    restrictions. So the flags repeat those of systemd, which sets `nosuid`, `nodev` and often `noexec` on `/run`, and
 *    `nosuid` on each mount of a hardened unit.
 * 5. `/dev` gets its usual links. `pivot_root` enters the new root and moves the former one onto the home, where it
 *    is unmounted. A directory of its own would cost one more process to remove.
 * 6. The lines in `$in_proc` come last, because `umount` needs `/proc`.
 */
const mountClosedView = (): string => `set -eu
mount=$1 own=$2 in_proc=$3 options=$4 ids=$5 hidden=$6
${FIND_SPARE}
shift 6
PATH=/usr/sbin:/usr/bin:/sbin:/bin
"$mount" -n -t tmpfs -o "$options" view ${VIEW_ROOT}
cd ${VIEW_ROOT}
mkdir -p -m 1777 ${TEMPORARY_DIRECTORIES.map((path) => `.${path}`).join(' ')}
mkdir -p -m 700 proc/nothing dev/pts .${CLOSED_HOME}
: >${EMPTY_FILE}
find /etc '(' -type d ! -perm -005 -o ! -type d ! -type l ! -perm -004 ')' -prune -print >proc/closed 2>proc/faults || [ $? = 1 ]
while IFS= read -r each; do
  if [ -d "$each" ]; then
    [ ! -r "$each" ] && [ ! -x "$each" ] || "$mount" -n --bind -o ro proc/nothing "$each"
  elif [ -r "$each" ]; then
    "$mount" -n --bind -o ro ${EMPTY_FILE} "$each"
  fi
done <proc/closed
while [ "$hidden" -gt 0 ]; do
  ${hideSideFiles(EMPTY_FILE)}
  shift
  hidden=$((hidden - 1))
done
{
  printf '%s\\n' "$own"
  for each in ${SYSTEM_DIRECTORIES.join(' ')}; do
    [ -d "$each" ] || continue
    case $each in /run/*|/var/*) flags=ro,noexec ;; *) flags=ro ;; esac
    echo "$each ${VIEW_ROOT}$each none rbind,$flags,nosuid,nodev,${MADE}"
  done
  for each in null zero full random urandom tty; do
    : >"dev/$each"
    echo "/dev/$each ${VIEW_ROOT}/dev/$each none bind"
  done
  echo 'view ${VIEW_ROOT}/proc proc nosuid,nodev,noexec'
  echo 'view ${VIEW_ROOT}/dev/pts devpts newinstance,ptmxmode=0666,mode=0620,nosuid,noexec'
} >proc/mounts
"$mount" -n -a -T proc/mounts
ln -s /proc/self/fd pts/ptmx dev
ln -s /proc/self/fd/0 dev/stdin
ln -s /proc/self/fd/1 dev/stdout
ln -s /proc/self/fd/2 dev/stderr
${READ_RESOLVER}
pivot_root . .${CLOSED_HOME}
umount -n -l ${CLOSED_HOME}
if [ -n "$in_proc" ]; then
  printf '%s\\n' "$in_proc" >/dev/mounts
  "$mount" -n -a -T /dev/mounts
  rm /dev/mounts
fi
${WRITE_RESOLVER}`

/**
 * Covers the files that would stop ssh. In a user namespace, root's settings seem to belong to nobody, so ssh refuses to
 * include them. It also needs a passwd entry, and the task cannot ask a directory service for one. ssh takes the home
 * from the user's first entry. So the new entry comes before that of the worker's account, and keeps its name.
 *
 * `cover FILE` mounts a copy over the file, and `cover FILE -` begins that copy with the standard input.
 *
 * This runs after `pivot_root`, where no link leads to a hidden file. A failure is accepted.
 */
const suitSsh = (): string => `cover() {
  (umask 022 && cat \${2-} "$1" >/dev/copy && "$mount" -n --bind -o ro /dev/copy "$1") || :
  rm -f /dev/copy
}
{
  for each in /etc/ssh/ssh_config.d/*.conf /etc/crypto-policies/back-ends/openssh.config; do
    [ ! -f "$each" ] || [ ! -r "$each" ] || [ -O "$each" ] || cover "$each"
  done
  name=$(id -un) || name=leastwise-task
  printf '%s\\n' "$name:x:$ids:$name:${CLOSED_HOME}:/bin/sh" | cover /etc/passwd -
} >/dev/null 2>&1 || :`

export const closedViewScript = (): string => [mountClosedView(), suitSsh(), runAsFirstProcess()].join('\n')
