import type { CfsslUrl } from '@leastwise/external/ca/cfssl-url.ts'
import type { ExternalAuthority } from '@leastwise/external/ca/external-authority.ts'
import type { ExternalCaOptions } from '@leastwise/external/ca/node/connect-external-ca.ts'
import type { SigningAuthority } from '@leastwise/external/ca/signing-authority.ts'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import type { AuthorityRoot } from '@leastwise/membership/rotation/rotation-state.ts'

/** Signs with a root key that is not in the log: in a file, in an HSM, or at an external CA. */
export interface RootSigner {
  readonly kind: 'external-ca' | 'file' | 'hsm'
  /** Returns a signer with the key of a root. */
  readonly signer?: (root: Certificate) => Promise<Signer>
  /** Creates and stores a key for a new root. */
  readonly createSigner?: () => Promise<Pick<NewRoot, 'discard' | 'signer'>>
  /** Returns a CA that issues certificates under a root without exposing the root key. */
  readonly ca?: (root: Certificate) => ExternalAuthority
}

/** A root signer that can sign any data, not only certificates. Its keys are in a file or an HSM. */
export type LocalRootSigner = AsyncDisposable & RootSigner & Required<Pick<RootSigner, 'createSigner' | 'signer'>>

/** The location of the key of the current or next root, when that key is not in the log. */
export interface ExternalRootKeyAccess {
  /** The settings of the external CA; null if there is none. */
  readonly externalCa: ExternalCaSettings | null
  /** The signer for a root key in an HSM or in a file; null if there is none. */
  readonly rootSigner: LocalRootSigner | null
}

/** The settings with which a manager reaches an external CA. Pass them at each start. */
export interface ExternalRootOptions extends ExternalCaOptions {
  /** The root certificate for a new cluster, in PEM. */
  readonly root?: string | undefined
  /**
   * True if the CA has the key of the next root, not of the current root. A root rotation then moves the cluster to
   * this CA.
   */
  readonly forNextRoot?: boolean | undefined
}

export interface ExternalCaSettings extends Omit<ExternalRootOptions, 'urls'> {
  readonly urls: readonly CfsslUrl[]
}

/** A root certificate with its key, for a new cluster or for a root rotation. */
export interface NewRoot {
  readonly root: AuthorityRoot
  readonly signer: Signer
  /**
   * Removes the data that was created for this root outside the log. Call this function if the root will not be used.
   */
  readonly discard: () => Promise<void>
}

/** The root and the signing authority that a cluster is founded on. */
export interface NewClusterAuthority extends Pick<NewRoot, 'discard' | 'root'> {
  readonly signing: SigningAuthority
}
