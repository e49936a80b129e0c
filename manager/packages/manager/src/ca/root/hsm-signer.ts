import { ClusterError } from '@leastwise/contract'
import { openPkcs11, type Pkcs11Token } from '@leastwise/external/hsm/open-pkcs11.ts'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { IdentityError, type IdentityErrorCode } from '@leastwise/identity/errors.ts'
import { verifyingSigner } from '@leastwise/identity/issuing/signer-check.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import type { LocalRootSigner } from '../../ports/root-signer.ts'

/**
 * Opens a PKCS #11 token that stores the keys of this cluster's roots. No key is created yet.
 *
 * @throws IdentityError with the `HSM_…` codes.
 */
export async function openHsm({ library, token: label, key, pin }: HsmSettings): Promise<LocalRootSigner> {
  const token = await openPkcs11({ library, token: { label }, pin })
  return {
    kind: 'hsm',
    // After a reconnect, the token may have another key under the same id.
    signer: async (root) => verifyingSigner(await findRootKey(token, root), systemVerifier),
    createSigner: async () => {
      const labels = new Set((await token.listKeys()).map((each) => each.label))
      let number = 1
      while (labels.has(hsmKeyLabel(key, number))) number += 1
      const signer = await token.createSigner({ label: hsmKeyLabel(key, number) })
      return {
        signer,
        discard: async () => {
          await token.removeKey(signer.facts.id)
        },
      }
    },
    [Symbol.asyncDispose]: async () => {
      await token.close()
    },
  }
}

/**
 * The error codes that can occur when the search for a root key tries another application's key in the same PKCS #11
 * token.
 */
const UNUSABLE_KEY_CODES: readonly IdentityErrorCode[] = [
  'HSM_KEY_ABSENT',
  'HSM_KEY_UNSAFE',
  'PRIVATE_KEY_MALFORMED',
  'PRIVATE_KEY_UNSUPPORTED',
]

const hsmKeyLabel = (key: string, number: number): string => (number === 1 ? key : `${key} ${number}`)

/** Finds a root's private key by its public key. The key labels are not used for the search. */
async function findRootKey(token: Pkcs11Token, { publicKey }: Certificate): Promise<Signer> {
  const unusable: IdentityError[] = []
  for (const { kind, id } of await token.listKeys()) {
    if (kind !== 'signing') continue
    try {
      const signer = await token.openSigner({ id })
      if (Buffer.compare(signer.publicKey, publicKey) === 0) return signer
    } catch (error) {
      if (!(error instanceof IdentityError) || !UNUSABLE_KEY_CODES.includes(error.code)) throw error
      unusable.push(error)
    }
  }
  const others = unusable.length === 0 ? '' : `, and ${unusable.length} that cannot be used here`
  throw new ClusterError(
    'ROOT_KEY_OUTSIDE',
    `the token has no key of the root of this cluster${others}; give the one that the cluster was founded with, or rotated to`,
    { cause: unusable[0] },
  )
}

/** The location of the root key in a hardware security module (HSM). Pass these settings at each start. */
export interface HsmSettings {
  /** Path of the PKCS #11 library. */
  readonly library: string
  readonly token: string
  /** Label of the first root's key. Keys of later roots have this label and a number. */
  readonly key: string
  readonly pin: string
}
