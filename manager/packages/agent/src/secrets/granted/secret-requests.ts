import { asError, ClusterError, MAX_SECRETS_READ_WITHOUT_TASK } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { type AskForSecrets, MAX_REQUESTED_SECRETS, SwarmError } from '@leastwise/swarm/internal'
import { readerKeyMissingError } from './sealed-files.ts'

// Limit: wait of `node.secrets.get` or `env` for a manager. Allowed: 30 seconds. Beyond it: `MANAGER_UNREACHABLE`.
export const FIRST_READ_TIMEOUT_MS = 30_000
export const RETRY_PAUSE_MS = 1_000

export const managerUnreachableError = (cause?: unknown): SwarmError =>
  new SwarmError(
    'MANAGER_UNREACHABLE',
    'no manager has sent the secret in time; see that one runs and that this node waits for no approval, and try again',
    { cause },
  )

/** The error does not repeat the name, because a secret value may have been passed as the name by mistake. */
export const notGrantedError = (): SecretsError =>
  new SecretsError(
    'SECRET_NOT_GRANTED',
    'no secret of this name is granted to this node; check the name, or grant the secret to the node or its zone',
  )

export const tooManySecretsError = (): ClusterError =>
  new ClusterError(
    'NODE_FULL',
    `a node reads at most ${MAX_SECRETS_READ_WITHOUT_TASK} secrets; merge some, or revoke some`,
  )

function toSecretRefusalError(code: string | undefined): Error | null {
  if (code === '') return null
  if (code === 'SECRET_EXPIRED') return new SecretsError(code, 'the value of the secret has expired; update it')
  if (code === 'SECRET_SEALED') return readerKeyMissingError()
  if (code === 'NODE_FULL') return tooManySecretsError()
  if (code === 'CLUSTER_FULL')
    return new ClusterError(code, 'the log has no room to note another reader; remove some secrets or tasks')
  return notGrantedError()
}

/**
 * The outcome of a request for a secret. If neither `refusal` nor `failure` is set, the value arrives later in the
 * node's assignments.
 */
export interface SecretRequestOutcome {
  readonly refusal?: Error | null
  /** The reason why no answer arrived. */
  readonly failure?: Error
}

/**
 * Returns a function that asks a manager for one secret, and never rejects. Only one request is in progress at a time.
 * Names that are requested meanwhile are sent together in the next request.
 */
export function createBatchingSecretRequester(
  ask: AskForSecrets,
  { readerId, signal }: { readonly readerId: string; readonly signal: AbortSignal },
): (name: string) => Promise<SecretRequestOutcome> {
  let next: { readonly names: string[]; readonly codes: ReturnType<AskForSecrets> } | null = null
  let previous: Promise<unknown> = Promise.resolve()
  return async (name) => {
    if (next === null || (next.names.length >= MAX_REQUESTED_SECRETS && !next.names.includes(name))) {
      const names: string[] = []
      const codes = previous.then(async () => {
        if (next?.names === names) next = null
        return await ask({ readerId, names }, { signal })
      })
      next = { names, codes }
      previous = codes.catch(() => undefined)
    }
    const { names, codes } = next
    if (!names.includes(name)) names.push(name)
    try {
      const all = await codes
      if (all !== null) return { refusal: toSecretRefusalError(all[names.indexOf(name)]) }
      return { refusal: new ClusterError('MANAGER_TOO_OLD', 'the manager grants no secrets to nodes; update it') }
    } catch (error) {
      return { failure: asError(error) }
    }
  }
}
