// Chooses the directory for a worker's secret files. If no candidate is private and in memory, it fails, and never
// falls back to a disk.

import { dirname } from 'node:path'
import { DIRECTORY, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { SecretsError } from '../../errors.ts'
import { checkId } from '../../limits.ts'
import type { ExchangeableMount } from '../../ports.ts'
import { openTmpfsMount, TMPFS_MOUNT_OPTIONS, type TmpfsMount, type TmpfsMountOptions } from './tmpfs-mount.ts'

/** Options of {@link chooseTmpfs}. */
export interface ChooseTmpfsOptions extends TmpfsMountOptions {
  /** A name that is unique among the workers of this machine, such as the node's id. It becomes part of a file name. */
  readonly name: string
  /** The directory to use. If it is given, the default locations are not tried. */
  readonly directory?: string
}

const OPTIONS: Rules<ChooseTmpfsOptions> = /* @__PURE__ */ (() => ({
  name: { ...STRING, expected: "a string, such as the node's id" },
  directory: optional(DIRECTORY),
  ...TMPFS_MOUNT_OPTIONS,
}))()

/**
 * Returns the paths that {@link chooseTmpfs} tries for a worker's secret files, in order. That is only `directory` if
 * it is given. Otherwise it is a path in `/dev/shm`, and then one in `/run/user/UID`.
 *
 * @throws {@link SecretsError} `ID_INVALID` if `name` is not safe in a file name.
 */
export function tmpfsCandidates(options: ChooseTmpfsOptions, uid: number): readonly string[] {
  const { name, directory } = readOptions('tmpfsCandidates', options, OPTIONS)
  checkId(name, 'node')
  if (directory !== undefined) return [directory]
  return [`/dev/shm/leastwise-${uid}-${name}`, `/run/user/${uid}/leastwise-${name}`]
}

/**
 * Opens a directory in memory for the secret files of a worker. It tries only `directory` if that is given. Otherwise
 * it tries a path in `/dev/shm`, and then one in `/run/user/UID`. It takes the first path that is on tmpfs or ramfs,
 * and that no other user can replace.
 *
 * @throws {@link SecretsError} if no path is usable. It has the code of the last failure, which is `MOUNT_FAILED`
 *   on a machine without `/run/user/UID`. If several paths were tried, `cause` has all errors.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs'
 * import { deliver, planDelivery } from 'leastwise/secrets'
 * import { chooseTmpfs } from 'leastwise/secrets/node'
 *
 * const mount = chooseTmpfs({ name: 'worker-1' })
 * const plan = planDelivery('web', [{ secretId: 'db', target: 'password' }], null)
 * const directory = await deliver(mount, plan, { read: async () => '1234' })
 * assert.equal(readFileSync(`${directory}/password`, 'utf8'), '1234')
 * await mount.remove()
 * ```
 */
export function chooseTmpfs(options: ChooseTmpfsOptions): ExchangeableMount & TmpfsMount {
  const { reach = 'owner', ...place } = readOptions('chooseTmpfs', options, OPTIONS)
  const failures: SecretsError[] = []
  const candidates = tmpfsCandidates(place, process.geteuid?.() ?? 0)
  for (const candidate of candidates) {
    try {
      return openTmpfsMount(candidate, { reach })
    } catch (error) {
      if (!(error instanceof SecretsError)) throw error
      failures.push(error)
    }
  }
  const lastFailure = failures.at(-1)
  if (lastFailure === undefined || failures.length === 1)
    throw lastFailure ?? new TypeError('expected at least one candidate directory')
  const reasons = failures.map(({ message }, at) => `${dirname(candidates[at] ?? '')}: ${message}`)
  throw new SecretsError(lastFailure.code, `no memory-only directory was found: ${reasons.join('; ')}`, {
    cause: new AggregateError(failures),
  })
}
