// Decides whether a worker may start programs on this machine.

import { checkJwtFileIsPrivate } from '@leastwise/agent'
import { isWindows } from '@leastwise/base/node/platform.ts'
import { toPublicError } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { IsolationCapabilities } from '@leastwise/worker/isolation/isolation-capabilities.ts'
import { describeIsolationRemedy } from '@leastwise/worker/isolation/isolation-remedy.ts'

/** What a program could read, and how this machine can keep it from that. */
export interface ProgramSafety {
  readonly capabilities: IsolationCapabilities
  /** The file that holds the JWT with which the node has joined. Tasks must not read this file. */
  readonly jwtFile?: string | undefined
  /** Whether the node has a reader key. A program without isolation could read that key. */
  readonly hasReaderKey?: boolean
  /** Whether a worker without root may start programs that can read its key. */
  readonly allowNoIsolation?: boolean
}

/** Says why no program may run without isolation, or returns null if one may. */
function describeLackOfIsolation({ allowNoIsolation, capabilities, hasReaderKey }: ProgramSafety): string | null {
  if (capabilities.root)
    return `the worker is root and cannot start a program as another user; ${describeIsolationRemedy(true)}; or run it as an ordinary user`
  if (hasReaderKey === true)
    return `a program could read the reader key of this node; ${describeIsolationRemedy(false)}`
  // Windows starts no program, and has an error of its own for that.
  if (allowNoIsolation === true || isWindows()) return null
  return `this machine cannot isolate programs, so they could read the worker's key and each other's secrets; ${describeIsolationRemedy(false)}; or accept that with --allow-no-isolation (allowNoIsolation of openNode)`
}

/** @throws SecretsError `ISOLATION_UNAVAILABLE`, or the error for a JWT file that programs could read. */
export function checkProgramsAreSafe(safety: ProgramSafety): void {
  const [level = 'directory'] = safety.capabilities.levels
  const lack = level === 'directory' ? describeLackOfIsolation(safety) : null
  if (lack !== null) throw new SecretsError('ISOLATION_UNAVAILABLE', lack)
  if (level === 'uid' && safety.jwtFile !== undefined) checkJwtFileIsPrivate(safety.jwtFile)
}

/** Returns the reason why each program of a task would be rejected on this machine, or null. */
export function findProgramObstacle(safety: ProgramSafety): { readonly code: string; readonly message: string } | null {
  try {
    checkProgramsAreSafe(safety)
    return null
  } catch (error) {
    return toPublicError(error)
  }
}
