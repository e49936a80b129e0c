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

/**
 * A node's request for secrets that the node reads without a task. The values arrive later in the node's assignments.
 */
export interface SecretRequest {
  /** Identifies the process that reads the secrets. */
  readonly readerId: string
  /**
   * The names of the requested secrets. An empty list means that the process has stopped reading secrets. The process
   * then gets no more values.
   */
  readonly names: readonly string[]
}

/**
 * Sends a request for secrets to the manager. For each name, the result has an error code, or `''` if the value will
 * arrive in the assignments. The result is null if the manager does not support such requests.
 */
export type AskForSecrets = (
  request: SecretRequest,
  options: { readonly signal: AbortSignal },
) => Promise<readonly string[] | null>

/**
 * Asks the manager for the names of the secrets that are granted to the node and begin with the prefix. The result is
 * null if the manager does not support such requests.
 */
export type ListGrantedSecrets = (
  prefix: string,
  options: { readonly signal: AbortSignal },
) => Promise<readonly string[] | null>
