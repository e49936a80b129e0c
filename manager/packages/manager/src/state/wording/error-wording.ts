import { type ClusterErrorCode, toPublicError } from '@leastwise/contract'
import type { IdentityErrorCode } from '@leastwise/identity/errors.ts'
import { SecretsError, type SecretsErrorCode } from '@leastwise/secrets/errors.ts'
import type { TokenErrorCode } from '@leastwise/tokens/errors.ts'
import { aboutAllZones, findWording, formatWording, mention, verbatim, type Wording, withWording } from './wording.ts'

/** Creates an error whose message names items. */
export const wordedError = <Code, Coded extends Error>(
  Class: new (code: Code, message: string) => Coded,
  code: NoInfer<Code>,
  wording: Wording,
): Coded => withWording(new Class(code, formatWording(wording)), wording)

/** The classes of the packages that know items. The errors of a log know only encrypted entries. */
const CLASSES_WITH_ITEMS: ReadonlySet<string> = new Set(['ClusterError', 'IdentityError', 'SecretsError', 'TokenError'])

/**
 * The codes whose plain messages are about the request, its own item, a limit, or a manager. The plain message of any
 * other code is hidden. An error that names a further item needs `wordedError`, whatever its code is.
 */
const CODES_ABOUT_REQUEST: ReadonlySet<string> = new Set<
  ClusterErrorCode | IdentityErrorCode | SecretsErrorCode | TokenErrorCode
>([
  'ANSWER_LOST',
  'CLOCK_WRONG',
  'CLUSTER_FULL',
  'DATA_DIRECTORY_UNWRITABLE',
  'DISK_FULL',
  'ERASING_DELAYED',
  'EVICTIONS_FULL',
  'IDENTITY_NOT_CONFIGURED',
  'IDENTITY_NOT_GRANTED',
  'ID_INVALID',
  'ID_MALFORMED',
  'INPUT_TOO_LARGE',
  'INTERNAL',
  'LIFETIME_OUT_OF_RANGE',
  'LOCKED',
  'MANAGER_NOT_RUNNING',
  'MANAGER_TOO_OLD',
  'NODE_CLOSED',
  'NODE_EVICTED',
  'NODE_FULL',
  'NODE_ID_MALFORMED',
  'NODE_LOST',
  'NODE_UNKNOWN',
  'NOT_ALLOWED',
  'NOT_FOUND',
  'OPERATOR_EVICTED',
  'OPERATOR_REFUSED',
  'OPERATOR_UNKNOWN',
  'PEER_EVICTED',
  'PEER_EXPIRED',
  'PEER_UNKNOWN',
  'REFERENCE_INVALID',
  'RESTORE_UNFINISHED',
  'ROTATION_STOPPED',
  'ROTATION_UNFINISHED',
  'SECRET_EXISTS',
  'SECRET_EXPIRED',
  'SECRET_IN_USE',
  'SECRET_LABELS_INVALID',
  'SECRET_NAME_INVALID',
  'SECRET_REACH_INVALID',
  'SECRET_ROTATING',
  'SECRET_SEALED',
  'SECRET_UNKNOWN',
  'SECRET_VALUE_SIZE',
  'SECRET_VERSION_STALE',
  'SECRET_VERSION_UNKNOWN',
  'SECRET_WRONG_SERVICE',
  'SECRET_WRONG_ZONE',
  'SERVICE_EXISTS',
  'SOURCE_FAILED',
  'SPIFFE_ID_MALFORMED',
  'STARTING',
  'STORE_FAILED',
  'STORE_ROLLED_BACK',
  'TARGET_DUPLICATE',
  'TASK_INVALID',
  'TASK_KEYS_WITHDRAWN',
  'TEMPLATE_INVALID',
  'TEMPLATE_VALUE_UNFIT',
  'TOKEN_LIMIT',
  'TOKEN_UNKNOWN',
  'TOO_MANY_WAITS',
  'USAGE',
  'USES_OUT_OF_RANGE',
  'ZONE_MALFORMED',
])

/** Returns the message of an error with its items. The message of an error without a code is a fixed text. */
export function wordingOfError(error: unknown): Wording {
  const { code, message } = toPublicError(error)
  if (!(error instanceof Error) || !CLASSES_WITH_ITEMS.has(error.name)) return verbatim(message)
  const known = findWording(error)
  if (known !== undefined) return known
  if (error instanceof SecretsError && error.taskIds.length > 0) {
    const instead = 'a task outside this zone needs the secret or this version; ask an operator with all rights'
    return mention('task', error.taskIds, { text: message, instead })
  }
  return CODES_ABOUT_REQUEST.has(code)
    ? verbatim(message)
    : aboutAllZones(message, `the details of ${code} may name another zone; ask an operator with all rights`)
}
