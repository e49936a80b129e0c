import { fsyncSync } from 'node:fs'
import { isError } from '@leastwise/base'
import { ClusterError, errorCodeOf } from '../errors.ts'

const ACCESS_DENIED_CODE = 'ERR_ACCESS_DENIED'
/** A file descriptor number that no process has open. */
const UNUSED_DESCRIPTOR = 0x7fff_ffff

const permissionModelError = (what: string, cause: unknown): ClusterError =>
  new ClusterError('UNSUPPORTED_SYSTEM', `Node's permission model forbids ${what}; run without --permission`, { cause })

/**
 * Throws if the Node.js permission model forbids `fsync`. That model forbids it regardless
 * of which files are allowed.
 */
function requireFsync(): void {
  if (!('permission' in process)) return
  try {
    fsyncSync(UNUSED_DESCRIPTOR)
  } catch (error) {
    if (errorCodeOf(error) === ACCESS_DENIED_CODE)
      throw permissionModelError('fsync, without which no file is durable', error)
  }
}

/** The calls that depend on the TLS of another runtime, and the oldest release in which their checks are tested. */
const OLDEST_RUNTIMES = [
  { runtime: 'Bun', oldest: '1.5', calls: ['openManager'] },
  { runtime: 'Deno', oldest: '2.9', calls: ['openAgent', 'openNode'] },
]

function requireSupportedRuntime(call: string): void {
  for (const { runtime, oldest, calls } of OLDEST_RUNTIMES) {
    const version = process.versions[runtime.toLowerCase()]
    if (version === undefined || !calls.includes(call)) continue
    if (version.localeCompare(oldest, 'en', { numeric: true }) >= 0) continue
    const problem = `${call} cannot rely on node:tls of ${runtime} ${version}`
    throw new ClusterError('UNSUPPORTED_SYSTEM', `${problem}; use ${runtime} ${oldest} or newer, or Node`)
  }
}

/**
 * Runs a call that opens a manager, node or journal. The call may fail because of a restriction of the JavaScript
 * runtime, such as the Node.js permission model. The error then names that restriction instead of reporting a disk
 * problem.
 *
 * @param options - The caller's options, not validated yet. If they have a `directory`, the runtime must allow `fsync`.
 */
export async function openWithRuntimeChecks<Opened>(
  call: string,
  options: unknown,
  open: () => Promise<Opened>,
): Promise<Opened> {
  requireSupportedRuntime(call)
  if ((Object(options) as { readonly directory?: unknown }).directory !== undefined) requireFsync()
  try {
    return await open()
  } catch (error) {
    const seen = new Set<unknown>()
    for (let at = error; isError(at) && !seen.has(at); at = at.cause) {
      if (errorCodeOf(at) === ACCESS_DENIED_CODE) throw permissionModelError('an access that this call needs', error)
      seen.add(at)
    }
    throw error
  }
}
