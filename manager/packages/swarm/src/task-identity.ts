/** A worker's request for the content of one identity file of a task. */
export interface TaskIdentityRequest {
  readonly taskId: string
  readonly file: string
  /** The certificate request in DER. It is empty for a JWT. */
  readonly csr: Uint8Array
}

/**
 * The answer to a request for a task identity. A success has a JWT or a PEM certificate, and the id of the signing
 * keys. A refusal has an error code.
 */
export type TaskIdentityAnswer = { readonly credential: string; readonly keyId: string } | { readonly refusal: string }

/** Sends a request to the manager of the current session. It rejects after the session has ended. */
export type AskForTaskIdentity = (
  request: TaskIdentityRequest,
  options: { readonly signal: AbortSignal },
) => Promise<TaskIdentityAnswer>
