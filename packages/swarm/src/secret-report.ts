/** The state of one version of a secret on a node. */
export type SecretReportState =
  /** The version is in the task's files. */
  | 'held'
  /** The task's program was notified of the version. */
  | 'taken'
  /** The version was removed from the node. */
  | 'wiped'
  /** The node has refused the version. */
  | 'refused'

/** A node's report about one version of a secret in one of its tasks. */
export interface SecretReport {
  readonly taskId: string
  readonly secretId: string
  /** The version of the value: 1, 2, 3 and so on. */
  readonly version: number
  readonly state: SecretReportState
  /** The time on the node's clock, in epoch milliseconds. */
  readonly at: number
  /** The reason for a refusal, or `''`. Never put any part of a secret value here. */
  readonly reason: string
}

/** A node's request for secrets that it reads without a task. The values follow in its assignments. */
export interface SecretRequest {
  /** Identifies the process that reads the secrets. */
  readonly readerId: string
  /** The names of the requested secrets. An empty list ends the reading, and the process gets no more values. */
  readonly names: readonly string[]
}

/**
 * Sends a request to the manager. The result has an error code for each name, or `''` if the value follows. It is null
 * if the manager does not know such requests.
 */
export type AskForSecrets = (
  request: SecretRequest,
  options: { readonly signal: AbortSignal },
) => Promise<readonly string[] | null>
