import type { Certificate, ExternalAuthority, Signer } from '@leastwise/identity'
import type { ExternalCaSettings } from '../../cli/flags/external-ca-flags.ts'
import type { NewRoot } from '../ca/root/new-root.ts'

/** Whoever has the key of the root when the log has none. */
export interface RootSigner {
  readonly kind: 'external-ca' | 'file' | 'hsm'
  /** The key of a root. */
  readonly signer?: (root: Certificate) => Promise<Signer>
  /** Makes a key for a new root and keeps it. */
  readonly createSigner?: () => Promise<Pick<NewRoot, 'discard' | 'signer'>>
  /** Signs under a root, without giving its key. */
  readonly ca?: (root: Certificate) => ExternalAuthority
}

/** A root signer whose keys sign whatever this manager wants to have signed. */
export type LocalRootSigner = AsyncDisposable & RootSigner & Required<Pick<RootSigner, 'createSigner' | 'signer'>>

/** Where the key of the root is, or that of the next one, when the log has it not. */
export interface KeyOutside {
  /** Null without an external CA. */
  readonly externalCa: ExternalCaSettings | null
  /** Null without a token or a file of keys. */
  readonly rootSigner: LocalRootSigner | null
}
