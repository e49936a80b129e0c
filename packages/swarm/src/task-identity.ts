/** A worker's request for the content of one identity file of a task. */
export interface TaskIdentityRequest {
  readonly taskId: string
  readonly file: string
  /** The certificate request in DER. It is empty for a JWT. */
  readonly csr: Uint8Array
}

/** A JWT or a certificate in PEM with the id of its signing keys, or the error code of a refusal. */
export type TaskIdentityAnswer = { readonly credential: string; readonly keyId: string } | { readonly refusal: string }

/** Sends a request to the manager of the current session. It rejects after the session has ended. */
export type AskForTaskIdentity = (
  request: TaskIdentityRequest,
  options: { readonly signal: AbortSignal },
) => Promise<TaskIdentityAnswer>
