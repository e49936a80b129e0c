// The types of the application's functions `join` and `renew`, which carry a certificate request to its server.

import type { Agent } from 'node:https'
import type { X509Input } from './given-files.ts'

/**
 * Options for `request` of `node:https`, which your `join` and `renew` functions receive. Use them to call your server.
 */
export interface IdentityRequestOptions {
  /**
   * An HTTPS agent that accepts only a server with a manager's certificate from the CA. For a renewal, it also presents
   * the machine's current certificate, unless that has expired.
   */
  readonly agent: Agent
  /** Aborts after a minute, and when the identity is closed. */
  readonly signal: AbortSignal
}

/** Sends a certificate signing request (CSR) in PEM to your server, and returns the result of `ca.sign`. */
export type RequestCertificate = (csr: string, options: IdentityRequestOptions) => Promise<X509Input>
