// Verifies the signatures of Docker Content Trust, which a Notary server keeps for each tag of an image.
//
// A collection is the signed metadata of one image name. Each of its roles signs a list of targets: tags with their
// digests. Several roles may sign the same tag, even with different digests.

import { systemDigest } from '@leastwise/base/node/crypto.ts'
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
import { systemKeys } from '../checking/system-keys.ts'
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
  // The server's root is not trusted by itself. `verifyFiles` only proves that the other files belong to that root, and
  // have not expired. The trust comes from the signatures of the policy's keys, which are checked below.
  const { root } = readPinnedRoot(rootBytes, dialect)
  const verified = await verifyFiles({
    ...{ dialect, digest: systemDigest, root, rootBytes, now },
    // No versions are remembered from an earlier call.
    versions: new Map(),
    fetch: async (role, _, maxBytes) => await source.fetch(dialect.fileName(role, null), maxBytes),
  })
  const repository = { ...verified.repository, checked: now }
  const listsByRole = new Map([...rolesBelow(repository.targets)].map(({ name, metadata }) => [name, metadata]))

  // An owner is a key of the policy that has signed the root. One key often signs the roots of many images, so the root
  // must also name this image.
  const owners = isOfCollection(root.collection, image.name) ? keys.filter((key) => hasSigned(key, root)) : []
  // Notary signs tags. For a reference with only a digest, each tag with that digest is tried.
  const tags = image.tag === null ? (signedWorkOf(repository).byDigest.get(image.sha256 ?? '') ?? []) : [image.tag]
  for (const tag of tags) {
    // There is one target for each role that has signed the tag, in the order of the roles' priority.
    const targets = findTarget(repository, tag, now)
    const pulledTarget = targets.find(({ role }) => RELEASING.has(role))
    /** An owner vouches for the target that Docker pulls. Any key vouches for a target in a list that it has signed. */
    const vouches = (key: ImageKey, target: SignedTarget): boolean => {
      const list = listsByRole.get(target.role)
      return (target === pulledTarget && owners.includes(key)) || (list !== undefined && hasSigned(key, list))
    }
    // The first target for which a key vouches decides the digest.
    const sha256 = targets.find((target) => keys.some((key) => vouches(key, target)))?.sha256
    // If the reference names a digest, the signed one must equal it.
    if (sha256 === undefined || sha256 !== (image.sha256 ?? sha256)) continue
    const targetsWithDigest = targets.filter((target) => target.sha256 === sha256)
    return { tag, sha256, keys: keys.filter((key) => targetsWithDigest.some((target) => vouches(key, target))) }
  }
  return null
}
