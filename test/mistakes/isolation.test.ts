import { chmodSync, mkdtempSync, rmSync, statfsSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { allocateTaskUser, type IsolationCapabilities, placeSecrets, planIsolation } from 'leastwise/secrets/node/parts'
import { onTestFinished } from 'vitest'
import { openTmpfsMount } from '../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { machineHas, requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'
import { decision } from './support/decision.ts'

function memoryDirectory(mode = 0o700): string {
  const path = mkdtempSync('/dev/shm/mistakes-')
  chmodSync(path, mode)
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  return path
}

const TMPFS = requires('tmpfs')
const hasDisk = machineHas('tmpfs') && statfsSync(tmpdir()).type !== statfsSync('/dev/shm').type
const openAt = async ({ path }: { path: string }) => await openTmpfsMount(path).remove()

if (hasDisk)
  decision('openTmpfsMount refuses a directory on disk', async () => ({
    bad: { path: tempDir() },
    good: { path: memoryDirectory() },
    run: openAt,
  }))

decision(
  'openTmpfsMount refuses a directory that other users can change',
  async () => ({ bad: { path: memoryDirectory(0o777) }, good: { path: memoryDirectory() }, run: openAt }),
  TMPFS,
)

decision(
  'other users cannot enter the root of a tmpfs mount',
  {
    bad: { reach: 'owner' as const },
    good: { reach: 'tasks' },
    run: (options) => {
      using mount = openTmpfsMount(join(memoryDirectory(0o711), 'root'), options)
      return (statSync(mount.root).mode & 0o077) !== 0
    },
  },
  TMPFS,
)

decision(
  'placeSecrets gives its files to no other user than their owner',
  {
    bad: { owner: { uid: 1234, gid: 1234 } },
    good: { owner: { uid: 1235, gid: 1234 } },
    run: async (options) => {
      await using placed = await placeSecrets({ db: 'value' }, { ...options, tmpfs: memoryDirectory(0o711) })
      return statSync(join(placed.directory, 'db')).uid !== 1234
    },
    nested: ['owner'],
    accepts: { 'owner: omitted, undefined': 'optional' },
  },
  requires('tmpfs', 'root'),
)

// These rows only make plans, and start no program.
const POSIX = requires('POSIX')
const programs = { unshare: '/bin/unshare', setpriv: '/bin/setpriv', mount: '/bin/mount', sh: '/bin/sh' }
const asRoot: IsolationCapabilities = { root: true, levels: ['uid', 'directory'], runSecrets: false, programs }
const asUser: IsolationCapabilities = { ...asRoot, root: false, levels: ['namespace', 'directory'] }
const task = { deliveryRoot: '/run/worker', taskId: 'one', command: '/bin/true', args: [], env: {} }
const user = { uid: 1234, gid: 1234 }

decision(
  'planIsolation does not let a task run as root',
  {
    bad: { capabilities: asRoot, user, level: 'uid' as const },
    good: { user: undefined, level: 'directory' },
    run: ({ capabilities, ...request }) => {
      const { uid, gid } = planIsolation(capabilities, { ...task, ...request })
      return uid !== user.uid || gid !== user.gid
    },
    nested: ['user'],
  },
  POSIX,
)

decision(
  'planIsolation refuses a level that the machine lacks',
  {
    bad: { level: 'namespace' as const },
    good: { level: 'uid' },
    run: (request) => planIsolation(asRoot, { ...task, user, ...request }),
    accepts: { 'level: omitted, undefined': 'optional' },
  },
  POSIX,
)

decision(
  "planIsolation hides the worker's data from a task",
  {
    bad: { hide: ['/srv/worker-data'] },
    good: { hide: ['/srv/other'] },
    run: (request) =>
      !planIsolation(asUser, { ...task, ...request })
        .args.join(' ')
        .includes('/srv/worker-data'),
    accepts: { 'hide: omitted, undefined, empty': 'optional' },
  },
  POSIX,
)

decision(
  'planIsolation shows a task only the shared directories',
  {
    bad: { share: ['/srv/app'] },
    good: { share: undefined },
    run: (request) =>
      planIsolation(asUser, { ...task, ...request }).args.join() === planIsolation(asUser, task).args.join(),
    accepts: { 'share: omitted, undefined': 'optional' },
  },
  POSIX,
)

decision('allocateTaskUser gives no user to two tasks, and none outside its range', {
  bad: { taken: new Set([5000, 5001]), first: 5000, count: 2 },
  good: { count: 3 },
  run: ({ taken, ...range }) => allocateTaskUser(taken, range),
})
