// Verifies the signatures of Docker Content Trust, which a Notary server keeps for each tag of an image.
//
// A collection is the signed metadata of one image name. Each of its roles signs a list of targets: tags with their
// digests.

import { systemDigest } from '@leastwise/identity/node/internal'
import { isOfCollection } from '../../admit/image-candidates.ts'
import type { ImageReference } from '../../admit/image-reference.ts'
import { signedWorkOf } from '../../admit/signed-work.ts'
import { notaryDialect } from '../../dialect/notary.ts'
import { MAX_ROOT_BYTES } from '../../limits.ts'
import type { Metadata } from '../../metadata.ts'
import type { MetadataSource } from '../../ports.ts'
import { findTarget, rolesBelow, type SignedTarget } from '../../verify/repository.ts'
import { verifyFiles } from '../../verify/verify-files.ts'
import { readPinnedRoot } from '../../verify/walk-roots.ts'
import { systemKeys } from '../system-keys.ts'
import type { ImageKey } from './image-key.ts'

/** The tag and digest of an image in a Notary collection, and the keys of the policy that have signed them. */
export interface NotarySigned {
  readonly tag: string
  readonly sha256: string
  readonly keys: readonly ImageKey[]
}

const dialect = notaryDialect(systemKeys, systemDigest)
/** The roles whose tags Docker pulls. */
const RELEASING: ReadonlySet<string> = new Set(['targets/releases', 'targets'])

function hasSigned({ key }: ImageKey, { signed, signatures }: Metadata): boolean {
  const type = key.asymmetricKeyType
  const scheme = type === 'ed25519' ? type : type === 'rsa' ? 'rsa-pss' : 'ecdsa-p256'
  const bytes = key.export({ format: 'der', type: 'spki' })
  const opened = systemKeys.openKey({ scheme, form: 'spki', bytes, ecdsa: 'plain' })
  return signatures.some((signature) => opened?.verify(signed, signature.bytes) === true)
}

/**
 * Looks up an image in its Notary collection, and returns which of `keys` have signed it. A key counts if it has signed
 * a role's targets file with that tag. The collection's root key counts for the tags that Docker pulls.
 *
 * @returns `null` if none of the keys has signed the image.
 * @throws {@link TrustError} if the collection's metadata is invalid.
 */
export async function findNotarySigners(
  source: MetadataSource,
  image: ImageReference,
  keys: readonly ImageKey[],
  now: number,
): Promise<NotarySigned | null> {
  const rootBytes = await source.fetch(dialect.fileName('root', null), MAX_ROOT_BYTES)
  if (rootBytes === null) return null
  // The server's own root is taken as it is. Only the signatures of the policy's keys, checked below, count.
  const { root } = readPinnedRoot(rootBytes, dialect)
  const verified = await verifyFiles({
    ...{ dialect, digest: systemDigest, root, rootBytes, now },
    versions: new Map(),
    fetch: async (role, _, maxBytes) => await source.fetch(dialect.fileName(role, null), maxBytes),
  })
  const repository = { ...verified.repository, checked: now }
  const lists = new Map([...rolesBelow(repository.targets)].map(({ name, metadata }) => [name, metadata]))
  // One root key often signs the collections of many images.
  const owners = isOfCollection(root.collection, image.name) ? keys.filter((key) => hasSigned(key, root)) : []
  // Notary signs tags. For a reference with only a digest, each tag with that digest is tried.
  const tags = image.tag === null ? (signedWorkOf(repository).byDigest.get(image.sha256 ?? '') ?? []) : [image.tag]
  for (const tag of tags) {
    const found = findTarget(repository, tag, now)
    const released = found.find(({ role }) => RELEASING.has(role))
    /** Whether the key has signed this target: as the owner of the collection, or as a signer of the role's list. */
    const vouches = (key: ImageKey, target: SignedTarget): boolean => {
      const list = lists.get(target.role)
      return (target === released && owners.includes(key)) || (list !== undefined && hasSigned(key, list))
    }
    const sha256 = found.find((target) => keys.some((key) => vouches(key, target)))?.sha256
    // If the reference names a digest, the signed one must equal it.
    if (sha256 === undefined || sha256 !== (image.sha256 ?? sha256)) continue
    const agreeing = found.filter((target) => target.sha256 === sha256)
    return { tag, sha256, keys: keys.filter((key) => agreeing.some((target) => vouches(key, target))) }
  }
  return null
}
