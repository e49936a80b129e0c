// The open view, in which a task sees the machine's files, except for the hidden paths, the temporary directories and
// the secrets of other tasks. It is for a task that has its own user, or that has no option `share`.
//
// The script may run as the superuser. So it mounts nothing from `share` or `cwd`, where an earlier task may have left
// a link that leads past a private directory.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { FIND_SPARE, hideSideFiles, MADE, runAsFirstProcess } from './isolation-script.ts'
import { TEMPORARY_DIRECTORIES, tmpfsLimits } from './temporary-directories.ts'
import type { TaskUser, View, ViewRequest } from './view.ts'

/**
 * Reads the arguments, and covers the hidden paths. The spare descriptor keeps the task's directory reachable while its
 * parent is hidden.
 *
 * - `$1`: the mount program
 * - `$2`: the task's directory
 * - `$3`: the path at which the task sees that directory
 * - `$4`: the temporary directories to cover, separated by spaces
 * - `$5`: the mount point of a tmpfs for the task's account
 * - `$6`: the options of that tmpfs
 * - `$7`: the home
 * - `$8`: `UID:GID`
 * - `$9`: the number of hidden paths, which follow it
 */
const coverHiddenPaths = (): string => `set -eu
mount=$1 place=$3 covered=$4 account=$5 options=$6 home=$7 ids=$8 hidden=$9
${FIND_SPARE}
eval "exec $spare<"'"$2"'
shift 9
PATH=/usr/sbin:/usr/bin:/sbin:/bin
while [ "$hidden" -gt 0 ]; do
  if [ -d "$1" ]; then
    "$mount" -n -t tmpfs -o size=64k,mode=0755,nosuid,nodev,noexec tmpfs "$1"
  else
    "$mount" -n --bind /dev/null "$1"
    ${hideSideFiles('/dev/null')}
  fi
  shift
  hidden=$((hidden - 1))
done`

const PLACE_SECRETS = `[ -d "$place" ] || (umask 022 && mkdir -p "$place")
"$mount" -n --no-canonicalize --bind "/proc/self/fd/$spare" "$place"
"$mount" -n -o remount,bind,ro,nosuid,nodev,noexec "$place"`

/** Mounts the tmpfs of the account, and enters it. Its path may be covered later, but `/proc/self/cwd` still leads there. */
const ENTER_ACCOUNT = 'umask 022 && "$mount" -n -t tmpfs -o "$options" tmpfs "$account" && cd "$account"'

/**
 * Writes copies of `/etc/passwd` and `/etc/group` with entries for the task, and prints the lines of fstab(5) that mount
 * them. `cp` gives the second copy the mode of its original, so a private list of groups stays private. `grep` ends a
 * last line that has no line feed. git refuses to commit for a user without a full name.
 */
const PRINT_ACCOUNT_MOUNTS = `{
      grep -a '' /etc/passwd && printf '%s\\n' "leastwise-task:x:$ids:leastwise-task:$home:/bin/sh"
    } >passwd &&
      echo '/proc/self/cwd/passwd /etc/passwd none bind'
    cp /etc/group group && { grep -a '' /etc/group && echo "leastwise-task:x:\${ids#*:}:"; } >group &&
      echo '/proc/self/cwd/group /etc/group none bind'`

/** Each process adds to the cost of a start, so one call makes all mounts that the file `mounts` lists. */
const MOUNT_LISTED = '"$mount" -n --no-canonicalize -a -T mounts'

/**
 * Gives the user `$ids` an account, the directory `$home` and temporary directories, all on one tmpfs. Only the account
 * may fail. The home is mounted last, because its path lies below a temporary directory. Such a directory may be a
 * link, which a newer `mount` follows only with a final slash.
 */
const addAccount = (): string => `(
  ${ENTER_ACCOUNT} || exit
  {
    ${PRINT_ACCOUNT_MOUNTS}
  } >mounts 2>/dev/null || :
  ${MOUNT_LISTED} 2>/dev/null || :
  mkdir -p -m 1777 ${TEMPORARY_DIRECTORIES.map((path) => `.${path}`).join(' ')}
  mkdir -m 700 home
  chown "$ids" home
  for each in $covered; do
    [ ! -d "$each" ] || "$mount" -n --no-canonicalize --bind "/proc/self/cwd$each" "$each/"
  done
  "$mount" -n --no-canonicalize --bind -o ${MADE} /proc/self/cwd/home "$home"
)`

/** This directory exists only in the task's namespace. No task id starts with a dot. */
const accountIn = (deliveryRoot: string): string => join(deliveryRoot, '.account')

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

export function openView(request: ViewRequest, { user, home, covered }: Account): View {
  const { mount, deliveryRoot, source, place, hide } = request
  // The secrets come last, because their path may lie below a temporary directory.
  const steps = [coverHiddenPaths(), addAccount(), PLACE_SECRETS, runAsFirstProcess()]
  const options = `mode=0755,nosuid,nodev,${MADE},${tmpfsLimits()}`
  const accountArguments = [accountIn(deliveryRoot), options, home, `${user.uid}:${user.gid}`]
  const hidden = [deliveryRoot, ...hide]
  const args = [mount, source, place, covered.join(' '), ...accountArguments, String(hidden.length), ...hidden]
  return { text: steps.join('\n'), args, mountsProc: false }
}
