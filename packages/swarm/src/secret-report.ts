/** What has become of one version of a secret on a node. */
export type SecretReportState =
  /** It is in the task's files. */
  | 'held'
  /** The program was told of it. */
  | 'taken'
  /** It is gone from the node. */
  | 'wiped'
  /** The node has not accepted it. */
  | 'refused'

/** A node's report about one version of a secret in one of its tasks. */
export interface SecretReport {
  readonly taskId: string
  readonly secretId: string
  /** The version of the value: 1, 2, 3 and so on. */
  readonly version: number
  readonly state: SecretReportState
  /** Epoch milliseconds, of the node's clock. */
  readonly at: number
  /** Why it was refused, or `''`. Never put anything of a value here. */
  readonly reason: string
}

/** A node's request for secrets that it reads without a task. The values follow in its assignments. */
export interface SecretRequest {
  /** Identifies the process that reads. */
  readonly readerId: string
  /** Without names, the reader ends and gets no more values. */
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
