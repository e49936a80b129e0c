import { checkJwtFileIsPrivate } from '@leastwise/agent'
import { toPublicError } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/internal'
import { describeIsolationRemedy, type IsolationCapabilities } from '@leastwise/secrets/node/internal'

export const readerKeyExposedError = (): SecretsError =>
  new SecretsError(
    'ISOLATION_UNAVAILABLE',
    `a program could read the reader key of this node; ${describeIsolationRemedy(false)}`,
  )

/** Returns the reason why each program of a task would be rejected on this machine, or null. */
export function findProgramObstacle(
  { root, levels: [level = 'directory'] }: IsolationCapabilities,
  jwtFile: string | undefined,
  hasReaderKey = false,
): { readonly code: string; readonly message: string } | null {
  if (root && level === 'directory')
    return {
      code: 'ISOLATION_UNAVAILABLE',
      message: `the worker is root and cannot start a program as another user; ${describeIsolationRemedy(true)}; or run it as an ordinary user`,
    }
  if (hasReaderKey && level === 'directory') return toPublicError(readerKeyExposedError())
  try {
    if (level === 'uid' && jwtFile !== undefined) checkJwtFileIsPrivate(jwtFile)
    return null
  } catch (error) {
    return toPublicError(error)
  }
}
