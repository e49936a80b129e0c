// The open view, in which a task sees the machine's files, except for the hidden paths, the temporary directories and
// the secrets of other tasks. It is for a task that has its own user, or that has no option `share`.
//
// The script may run as the superuser. So it mounts nothing from `share` or `cwd`, where an earlier task may have left
// a link that leads past a private directory.

import { constants, existsSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { FIND_SPARE, hideSideFiles, MADE, mountLine, runAsFirstProcess } from './isolation-script.ts'
import { isOfProcess, isWithin, type Location, locate } from './paths.ts'
import { TEMPORARY_DIRECTORIES, tmpfsLimits } from './temporary-directories.ts'
import type { TaskUser, View, ViewRequest } from './view.ts'

/** The task's account, home and temporary directories lie in this directory. No task id starts with a dot. */
const ACCOUNT = '.account'

/** The script enters `ACCOUNT`. Its path may be covered later, but this one still leads there. */
const IN_ACCOUNT = '/proc/self/cwd'

/**
 * Reads the arguments, and covers the side files of the hidden files. The spare descriptor keeps the task's directory
 * reachable while its parent is covered.
 *
 * - `$1`: the mount program
 * - `$2`: the task's directory
 * - `$3`: the line of fstab(5) that mounts that directory, without its first field
 * - `$4`: the directory with the secrets of all tasks
 * - `$5`: the options of the tmpfs that covers that directory
 * - `$6`: the task's further mounts, as lines of fstab(5)
 * - `$7`: the home
 * - `$8`: `UID:GID`
 * - `$9`: the number of hidden files, which follow it
 */
const readArguments = (): string => `set -eu
mount=$1 secrets=$3 root=$4 options=$5 own=$6 home=$7 ids=$8 hidden=$9
${FIND_SPARE}
eval "exec $spare<"'"$2"'
shift 9
PATH=/usr/sbin:/usr/bin:/sbin:/bin
while [ "$hidden" -gt 0 ]; do
  ${hideSideFiles('/dev/null')}
  shift
  hidden=$((hidden - 1))
done`

/** A private list of groups stays private. */
function umaskOfGroupCopy(): string {
  try {
    return (statSync('/etc/group').mode & constants.S_IROTH) === 0 ? '077' : '022'
  } catch {
    return '077'
  }
}

/**
 * Writes copies of `/etc/passwd` and `/etc/group` with entries for the task, and prints the lines of fstab(5) that mount
 * them. `grep` ends a last line that has no line feed. git refuses to commit for a user without a full name.
 */
const printAccountMounts = (): string => `{
      grep -a '' /etc/passwd && printf '%s\\n' "leastwise-task:x:$ids:leastwise-task:$home:/bin/sh"
    } >passwd &&
      echo '/proc/self/cwd/passwd /etc/passwd none bind'
    umask ${umaskOfGroupCopy()}
    { grep -a '' /etc/group && echo "leastwise-task:x:\${ids#*:}:"; } >group &&
      echo '/proc/self/cwd/group /etc/group none bind'`

/** Each process adds to the cost of a start, so one call makes all mounts that the file `mounts` lists. */
const MOUNT_LISTED = '"$mount" -n --no-canonicalize -a -T mounts'

/**
 * Makes all mounts, of which only those of the account may fail:
 *
 * 1. One tmpfs covers the secrets of all tasks, and gets the home and the temporary directories. `mount -a` skips a
 *    mount that exists already. So the name of this tmpfs must differ from that of a worker that has started this one.
 *    `install` cannot replace `mkdir` and `chown`, because that of Ubuntu 26.04 refuses an owner without an account.
 * 2. The lines in `$own` cover the hidden paths, and mount the home and the temporary directories.
 * 3. The line of the secrets follows those, because their path may lie below a temporary directory.
 * 4. The account's files are copied only now, because their originals may be hidden.
 */
const mountOpenView = (): string => `(
  umask 022
  "$mount" -n -t tmpfs -o "$options" "task:$root" "$root"
  mkdir -p -m 700 "$root/${ACCOUNT}/home"
  cd "$root/${ACCOUNT}"
  chown "$ids" home
  mkdir -p -m 1777 ${TEMPORARY_DIRECTORIES.map((path) => `.${path}`).join(' ')}
  printf '%s\\n' "$own" "/proc/self/fd/$spare$secrets" >mounts
  ${MOUNT_LISTED}
  {
    ${printAccountMounts()}
  } >mounts 2>/dev/null || :
  ${MOUNT_LISTED} 2>/dev/null || :
)`

/**
 * Returns the path of a task's home. It is short, because tools put Unix sockets into the home. No part of it begins
 * with a dot, because tools skip the files below such a directory. Its parent exists only in the task's namespace.
 */
export function chooseOpenHome(deliveryRoot: string, covered: readonly string[]): string {
  const parent = covered.findLast((path) => existsSync(path)) ?? deliveryRoot
  return join(parent, 'leastwise-home')
}

interface Account {
  readonly user: TaskUser
  readonly home: string
  /** The temporary directories of which the task gets its own. */
  readonly covered: readonly string[]
}

/**
 * `mount -a` skips a line without a word if the machine lists a mount with the same source and path, even a covered one.
 * With `--no-canonicalize`, it compares the paths as text, and no listed path begins with `/./`. So this depends on that
 * option in `MOUNT_LISTED`.
 */
const neverSkipped = (path: string): string => `/.${path}`

/** The name differs from that of the closed view's covers, which a worker inside this task would otherwise skip. */
function hidingLine({ real, isDirectory }: Location): string {
  if (isDirectory) return mountLine('cover', neverSkipped(real), 'tmpfs', 'size=64k,mode=0755,nosuid,nodev,noexec')
  return mountLine('/dev/null', neverSkipped(real), 'none', 'bind')
}

/** A temporary directory gets no mount if the machine lacks it, or if it lies below a directory that is covered. */
function temporaryLines(covered: readonly string[], hidden: readonly Location[]): readonly string[] {
  const directories = covered
    .filter(existsSync)
    .map((path) => ({ path, ...locate(path) }))
    .filter(({ isDirectory }) => isDirectory)
  const covers = [...hidden, ...directories].map(({ real }) => real)
  return directories
    .filter(({ real }) => !isWithin(dirname(real), covers))
    .map(({ path, real }) => mountLine(IN_ACCOUNT + path, neverSkipped(real), 'none', 'bind'))
}

export function openView(request: ViewRequest, { user, home, covered }: Account): View {
  const { mount, deliveryRoot, source, place, hide } = request
  const hidden = hide.map(locate).filter(({ real }) => !isOfProcess(real))
  // The home is mounted last, because its path lies below a temporary directory.
  const homeLine = mountLine(`${IN_ACCOUNT}/home`, neverSkipped(home), 'none', `bind,${MADE}`)
  const own = [...hidden.map(hidingLine), ...temporaryLines(covered, hidden), homeLine].join('\n')
  const secretsLine = mountLine('', neverSkipped(place), 'none', `bind,ro,nosuid,nodev,noexec,${MADE}`)
  const options = `mode=0755,nosuid,nodev,${tmpfsLimits()}`
  const files = hidden.flatMap(({ real, isDirectory }) => (isDirectory ? [] : [real]))
  const ids = `${user.uid}:${user.gid}`
  return {
    text: [readArguments(), mountOpenView(), runAsFirstProcess()].join('\n'),
    args: [mount, source, secretsLine, deliveryRoot, options, own, home, ids, String(files.length), ...files],
    mountsProc: false,
  }
}
