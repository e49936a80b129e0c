import { ClusterError } from '@leastwise/contract'
import { parseReference } from '@leastwise/contract/secrets/parse-reference.ts'
import { type Reference } from '@leastwise/secrets/reference.ts'
import { parseSecretName } from '@leastwise/secrets/secret-name.ts'

/**
 * A task's reference to the value at `SOURCE:PATH`. If `from` is null, it refers to a secret of the cluster by name.
 */
export interface ExternalSecretReference extends Reference {
  readonly from: string | null
  /** True if a task with an image has asked for the default mode. */
  readonly isModeGiven?: true
}

const SOURCE_PATH_PATTERN = /(?<=^|,)(?:source|src)=([^,:]*:[^,]*)/
/** A placeholder for `SOURCE:PATH` while the rest of the reference is parsed. */
const PLACEHOLDER_SECRET_NAME = parseSecretName('from-a-source')

/** @throws SecretsError `REFERENCE_INVALID` and similar codes, ClusterError `USAGE`. */
export function parseExternalSecretReference(text: string): ExternalSecretReference {
  const from = SOURCE_PATH_PATTERN.exec(text)?.[1] ?? null
  const reference = parseReference(
    from === null ? text : text.replace(SOURCE_PATH_PATTERN, `source=${PLACEHOLDER_SECRET_NAME}`),
  )
  if (from !== null && reference.target === PLACEHOLDER_SECRET_NAME)
    throw new ClusterError('USAGE', 'what comes from a source has no name of its own; add target=FILE')
  return { ...reference, from }
}
