// The private keys with which one operator signs metadata.

import { createHash, createPublicKey, type KeyObject } from 'node:crypto'
import { join } from 'node:path'
import { firstPemBlock } from '@leastwise/identity/certificate/pem-file.ts'
import { verifyingSigner } from '@leastwise/identity/issuing/signer-check.ts'
import { createNodeKey, exportPrivateKey, openSigner, systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { KeyWrapper, Signer } from '@leastwise/identity/ports.ts'
import { openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import { TrustError } from '../../errors.ts'
import { canonicalJson } from '../../json/canonical-json.ts'
import { jsonOf } from '../../json/json-of.ts'
import type { ListedKey } from '../../publish/bodies.ts'

const ED25519_BYTES = 32
const SCHEMES: ReadonlyMap<string | undefined, string> = new Map([
  ['prime256v1', 'ecdsa-sha2-nistp256'],
  ['secp384r1', 'ecdsa-sha2-nistp384'],
])

/** A public key in the form of the metadata, and also in PEM, in which its owner gives it to others. */
export interface OwnKey extends ListedKey {
  readonly pem: string
}

/** The private keys of one operator. */
export interface SigningKeys {
  /** Generates and stores a new key, and returns its public key. */
  readonly create: () => Promise<OwnKey>
  /** Generates a new key that `find` knows at once. Only `save` stores it. */
  readonly draw: () => { readonly key: OwnKey; readonly save: () => Promise<void> }
  /** Returns the signer for a key id, or `null` if this operator does not have that key. */
  readonly find: (id: string) => Promise<Signer | null>
}

function listedKey(key: KeyObject): OwnKey {
  const scheme = key.asymmetricKeyType === 'ed25519' ? 'ed25519' : SCHEMES.get(key.asymmetricKeyDetails?.namedCurve)
  if (scheme === undefined)
    throw new TrustError('KEY_INVALID', 'a key that signs metadata must be Ed25519, P-256 or P-384')
  const raw = key.export({ format: 'der', type: 'spki' }).subarray(-ED25519_BYTES).toString('hex')
  const pem = key.export({ format: 'pem', type: 'spki' })
  const written = jsonOf({
    keytype: scheme === 'ed25519' ? 'ed25519' : 'ecdsa',
    scheme,
    keyval: { public: scheme === 'ed25519' ? raw : pem },
  })
  return { id: createHash('sha256').update(canonicalJson(written)).digest('hex'), key: written, pem }
}

/**
 * Converts a public key in PEM to the form in which metadata lists it.
 *
 * @throws {@link TrustError} `KEY_INVALID`
 */
export function readPublicKey(pem: string): ListedKey {
  let key: KeyObject
  try {
    // Without the label, the platform would take a private key too.
    key = createPublicKey(firstPemBlock(/^PUBLIC KEY$/, pem) ?? '')
  } catch {
    throw new TrustError('KEY_INVALID', 'this is no public key in PEM; give the one that its owner was shown')
  }
  return listedKey(key)
}

/** The key of a signer as metadata lists it. */
const listedKeyOf = ({ publicKey }: Signer): OwnKey =>
  listedKey(createPublicKey({ key: Buffer.from(publicKey), format: 'der', type: 'spki' }))

/**
 * Opens an operator's signing keys. They are the files in `directory`, which `wrapper` encrypts, and the signers in
 * `others`, which may be in an HSM.
 *
 * The files are key files of `leastwise/identity`, whose errors are passed on.
 */
export function signingKeys(directory: string, wrapper: KeyWrapper, others: readonly Signer[]): SigningKeys {
  // Each signature of these signers is verified. A draft, which is a change that waits for signatures, keeps the first
  // one of each key. So an invalid signature would never be replaced.
  const elsewhere = new Map(others.map((signer) => [listedKeyOf(signer).id, verifyingSigner(signer, systemVerifier)]))
  const opened = new Map<string, Signer>()
  const fileOf = (id: string): string => join(directory, `${id}.key`)
  const draw: SigningKeys['draw'] = () => {
    const signer = createNodeKey('ed25519')
    const key = listedKeyOf(signer)
    opened.set(key.id, signer)
    const save = async (): Promise<void> => {
      const privateKey = exportPrivateKey(signer)
      try {
        await using file = await openKeyFile(fileOf(key.id))
        // The format is that of a node's key file. A signing key needs none of its other fields.
        await file.save({ privateKey, certificateChain: null, trustBundle: '', companion: {} }, wrapper)
      } finally {
        privateKey.fill(0)
      }
    }
    return { key, save }
  }
  return {
    draw,
    create: async () => {
      const { key, save } = draw()
      await save()
      return key
    },
    find: async (id) => {
      const known = elsewhere.get(id) ?? opened.get(id)
      // The id comes from the metadata, and becomes a file name. So it must be a plain digest.
      if (known !== undefined || !/^[0-9a-f]{64}$/.test(id)) return known ?? null
      await using file = await openKeyFile(fileOf(id))
      const content = await file.load(wrapper)
      if (content === null) return null
      const signer = openSigner(content.privateKey)
      content.privateKey.fill(0)
      opened.set(id, signer)
      return signer
    },
  }
}
