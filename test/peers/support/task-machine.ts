// A machine for one worker: its own mounts, processes and network, in which a test replaces programs and settings.
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { StartOptions } from 'leastwise/secrets/node'

const CHECKOUT = fileURLToPath(new URL('../../..', import.meta.url))

export interface Job extends StartOptions {
  /** A script for `sh`. Its `$1` is `task.directory`. */
  readonly script: string
  /** The program gets it at its first output. */
  readonly signal?: NodeJS.Signals
  /** This file is removed while the program starts. */
  readonly removes?: string
  /** The worker gets SIGKILL at the program's first output. */
  readonly killsWorker?: boolean
  /** The worker tries to create a journal in `cwd`. The results replace the program's output. */
  readonly triesJournal?: boolean
}

/** A setup that gives the user of `asUser()` the directory `/mnt/app`. */
export const CREATE_APP = 'install -d -o 65534 /mnt/app'

export const JOB_BESIDE_A_JOURNAL: Job = {
  script: ': >started; until [ -e tried ]; do sleep 0.05; done',
  cwd: '/mnt/app',
  triesJournal: true,
}

interface Machine {
  /** A script that root runs first. It may change the working directory, and the worker's script `$main`. */
  readonly setup?: string
  /** The arguments of `setpriv` for the worker. */
  readonly rights?: readonly string[]
  /** The worker's script, relative to the checkout. */
  readonly worker?: string
  /** A script that root runs after the worker has ended in any way. */
  readonly afterwards?: string
  readonly isFrozen?: boolean
  readonly valueBytes?: number
  readonly owner?: { readonly uid: number; readonly gid: number }
}

interface Results {
  readonly outputs: Readonly<Record<string, string>>
  readonly warnings: readonly string[]
}

/** Each user and each task can reach `/usr/src/bin`. The checkout and Node may lie where only root can. */
const PRELUDE = `set -e
umask 022
ip link set lo up
for each in /mnt /usr/src /dev/shm; do mount -t tmpfs -o mode=1777 test $each; done
mkdir /mnt/checkout /usr/src/bin /usr/src/npm
mount --bind "$CHECKOUT" /mnt/checkout
: >/usr/src/bin/node && mount --bind "$NODE" /usr/src/bin/node
mount --bind "$(dirname "$(realpath "$(command -v npm)")")/.." /usr/src/npm
ln -s ../npm/bin/npm-cli.js /usr/src/bin/npm
PATH=/usr/sbin:/usr/bin
cp /usr/bin/setpriv /usr/bin/mount /mnt
replace() { /mnt/mount --bind "$2" "$(command -v "$1")"; }
cd /`

export const asUser = (id = 65_534): readonly string[] => [`--reuid=${id}`, `--regid=${id}`, '--clear-groups']

/** Runs the worker with these jobs, and returns all that the machine has printed. */
export async function runMachine(machine: Machine, jobs: Readonly<Record<string, Job>> = {}): Promise<string> {
  const { setup = '', afterwards, rights = [], worker = 'test/peers/support/task-worker.mjs', ...more } = machine
  const script = `${PRELUDE}
main=/mnt/checkout/${worker}
unset TMPDIR NODE_COMPILE_CACHE
${setup}
/mnt/mount -t tmpfs -o mode=1777 test /tmp
/mnt/setpriv ${rights.join(' ')} /usr/src/bin/node "$main" "$0" ${afterwards === undefined ? '' : `|| :\n${afterwards}`}`
  const enter = ['--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc']
  const { stdout } = await promisify(execFile)(
    'unshare',
    [...enter, 'sh', '-c', script, JSON.stringify({ jobs, ...more })],
    {
      env: { ...process.env, CHECKOUT, NODE: process.execPath },
      timeout: 110_000,
      killSignal: 'SIGKILL',
    },
  )
  return stdout
}

/** Runs the jobs as tasks, and returns the output or the error of each, with the warnings of the worker. */
export const runJobs = async (machine: Machine, jobs: Readonly<Record<string, Job>>): Promise<Results> =>
  JSON.parse(await runMachine(machine, jobs)) as Results
