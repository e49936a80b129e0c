import { copySettings } from '@leastwise/base'
import { checkArgument, validateOptions } from '@leastwise/contract'
import { parseCfsslUrl } from '@leastwise/external/ca/cfssl-url.ts'
import { followRenewals } from '@leastwise/mtls/follow-renewals.ts'
import type { ExternalCaSettings, ExternalRootOptions, LocalRootSigner } from '../../ports/root-signer.ts'
import { type HsmSettings, openHsm } from './hsm-signer.ts'
import { openRootKeyFile } from './root-key-file.ts'

/** The location of the key of the current or next root, when that key is not in the log. */
export type ExternalRootKeyLocation =
  | { readonly kind: 'external-ca'; readonly settings: ExternalCaSettings }
  | { readonly kind: 'signer'; readonly open: () => Promise<LocalRootSigner> }

/**
 * Stores the keys of the cluster's roots in a PKCS #11 token. The first key is created in the token when the cluster is
 * created. Each root rotation creates the next key, labelled `root 2`, `root 3` and so on if `key` is `root`. Former
 * keys stay in the token until you delete them.
 */
export function hsmRoot(options: HsmSettings): ExternalRootKeyLocation {
  const settings = validateOptions('hsmRoot', copySettings(options), {
    key: 'a string',
    library: 'a string',
    pin: 'a string',
    token: 'a string',
  })
  return { kind: 'signer', open: async () => await openHsm(settings) }
}

/** Stores the keys of the cluster's roots in files on this machine only, or on a removable disk. */
export function fileRoot(path: string): ExternalRootKeyLocation {
  checkArgument('fileRoot', 'path', path, 'a string')
  return { kind: 'signer', open: async () => await Promise.resolve(openRootKeyFile(path)) }
}

/**
 * A CA outside the cluster that speaks the protocol of cfssl.
 *
 * - An address without a path means `/api/v1/cfssl/sign`, or `/authsign` with a token key. That key has 16 to 64 bytes,
 *   in hexadecimal.
 * - Without a client certificate, the manager presents its own certificate. At the first start, the manager has no
 *   certificate yet.
 *
 * The CA has these jobs:
 *
 * - **Sign nodes.** The cfssl profile must allow the usages digital signature, key encipherment, TLS server and TLS
 *   client. Before a cluster is founded, every server signs a trial request.
 * - **Sign operators,** through a profile named `leastwise-operator`, which also sets the lifetime:
 *   `"profiles": { "leastwise-operator": { "usages": ["signing", "client auth"], "expiry": "8h" } }`
 * - **Revoke** at `…/revoke`, when a node is removed. If the CA cannot revoke, the cluster still refuses the node,
 *   based on the cluster's own lists.
 */
export function externalRoot(options: ExternalRootOptions): ExternalRootKeyLocation {
  const names = {
    ...({ authenticator: 'anything?', client: 'an object?', forNextRoot: 'true or false?' } as const),
    ...({ root: 'a string?', serverRoots: 'a string?', urls: 'a list of strings' } as const),
  }
  const { urls, ...settings } = validateOptions(
    'externalRoot',
    followRenewals(copySettings(options), options, 'client'),
    names,
  )
  return { kind: 'external-ca', settings: { ...settings, urls: urls.map(parseCfsslUrl) } }
}
