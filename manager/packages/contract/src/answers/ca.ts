import type { RotationPlan } from '@leastwise/membership/rotation/plan.ts'

export interface CaAnswer {
  readonly clusterId: string
  readonly subject: string
  readonly fingerprint: string
  readonly trustDigest: string
  readonly notBefore: number
  readonly notAfter: number
  readonly nodeCertificateLifetimeMs: number
  readonly autolock: boolean
  /** The location of the root key, as far as this manager knows. `elsewhere` means that another manager has the key. */
  readonly rootKey: 'elsewhere' | 'external-ca' | 'file' | 'hsm' | 'log'
  /** The CA certificate with which this manager signs the certificates of workers. */
  readonly issueFrom: 'intermediate' | 'root'
  /** The external CA; null unless an external CA has the root key. */
  readonly externalCa: {
    readonly addresses: readonly string[]
    /** The number of certificate requests that are not signed yet, and the error code of the last attempt. */
    readonly putOff: { readonly requests: number; readonly code: string | null }
  } | null
  readonly certificate: string
}

export interface BundleAnswer {
  readonly trustDomain: string
  /** A number that increases whenever the root certificates change. */
  readonly sequence: number
  /** The trust bundle, in the JSON format of SPIFFE. */
  readonly bundle: string
}

/** A manager that issues certificates from its own intermediate CA. */
export interface IssuerAnswer {
  readonly manager: string
  /** The serial number of the manager's newest intermediate; null while the first one is being signed. */
  readonly serial: string | null
  readonly notAfter: number | null
  /** The time at which the manager requested its next intermediate; null if no request is pending. */
  readonly askedAt: number | null
}

export type RootAnswer = Pick<
  RotationPlan,
  'abort' | 'affected' | 'blockers' | 'converged' | 'etaMs' | 'pacePerSecond' | 'phase' | 'remaining' | 'stragglers'
> & {
  /**
   * The names of the cluster's join rules, if there are any. After a root rotation, workers that join by these rules
   * need the digest of the new root.
   */
  readonly joinRules?: readonly string[]
}

export interface CrlAnswer {
  readonly pem: string
  /** The CRL number. Evictions increase this number. */
  readonly number: number
  readonly entries: number
  readonly nextUpdate: number
}
