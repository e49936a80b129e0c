// Fetches the signatures that a registry stores beside an image, and passes each to the verifier of its format.
//
// A referrer is a manifest that refers to the image, such as a signature or an SBOM. A descriptor names a manifest or a
// layer by its digest and its type. The layers of a signature's manifest hold the signatures.

import { BUNDLE_SIGNATURE, isSignedBundle, isSignedText } from './cosign.ts'
import type { ImageKey } from './image-key.ts'
import { isSignedCose, isSignedEnvelope } from './notation.ts'
import { descriptorsIn, type Fields, fieldsOf, type ImageRegistry, isDigest } from './registry.ts'

/** Most manifests and signatures that one search reads. Other kinds of referrers do not count. */
// Limit: manifests and signatures read for one image. Beyond it: `NOT_SIGNED`.
const MAX_READS = 1024
/** A signature with its certificates has a few kilobytes. A larger layer is an attestation. */
const MAX_SIGNATURE_BYTES = 256 * 1024
const COSIGN_TEXT = 'application/vnd.dev.cosign.simplesigning.v1+json'
const COSIGN_BUNDLE = /^application\/vnd\.dev\.sigstore\.bundle[.+]/
const NOTATION = new Map([
  ['application/jose+json', isSignedEnvelope],
  ['application/cose', isSignedCose],
])
/** The artifact types of signatures. Some clients and registries list the type of the manifest's config instead. */
const SIGNATURE_TYPES =
  /^(?:$|application\/vnd\.(?:dev\.sigstore\.bundle|dev\.cosign\.artifact\.sig|cncf\.notary\.signature|oci\.empty|oci\.image\.config))/

/** Whether a referrer may be a signature, as far as its descriptor says. */
function maySign({ artifactType, annotations }: Fields): boolean {
  const predicate = fieldsOf(annotations)['dev.sigstore.bundle.predicateType'] ?? BUNDLE_SIGNATURE
  return predicate === BUNDLE_SIGNATURE && SIGNATURE_TYPES.test(typeof artifactType === 'string' ? artifactType : '')
}

/** Returns the function that verifies the content of a layer, or `null` if the layer is not a known signature. */
function verifierOf({ mediaType, annotations, size }: Fields, digest: string, now: number) {
  if (typeof mediaType !== 'string' || (typeof size === 'number' && size > MAX_SIGNATURE_BYTES)) return null
  const notation = NOTATION.get(mediaType)
  if (notation === undefined && mediaType !== COSIGN_TEXT && !COSIGN_BUNDLE.test(mediaType)) return null
  // Only cosign's first format needs this. Its layer is the signed text, and the signature is in an annotation.
  const signature = String(fieldsOf(annotations)['dev.cosignproject.cosign/signature'])
  return (text: Uint8Array, { key }: ImageKey): boolean => {
    try {
      if (notation !== undefined) return notation(text, digest, key, now)
      return mediaType === COSIGN_TEXT ? isSignedText(text, signature, digest, key) : isSignedBundle(text, digest, key)
    } catch {
      return false
    }
  }
}

/**
 * Returns the keys that have signed a digest in its registry. The search reads cosign's own tag, the referrers, and the
 * fallback tag, which keeps the signatures from before a registry had the API for referrers.
 *
 * @throws The first error of the registry, if no signature was found. A broken entry does not hide the other ones.
 */
export async function findRegistrySigners(
  registry: ImageRegistry,
  digest: string,
  keys: readonly ImageKey[],
  now: number,
): Promise<readonly ImageKey[]> {
  /** The keys whose signature is not found yet. */
  const missing = new Set(keys)
  const failures: unknown[] = []
  const seen = new Set<string>()
  let reads = 0
  const isOver = (): boolean => missing.size === 0 || reads >= MAX_READS
  const attempt = async (step: () => Promise<void>): Promise<void> => {
    if (!isOver()) await step().catch((error: unknown) => failures.push(error))
  }
  const readManifest = async (reference: string): Promise<void> => {
    reads += 1
    // In cosign's own tag, the signatures of one image share their text, so each text is fetched only once. The newest
    // signature is last, so the layers are read from the end.
    const texts = new Map<string, Uint8Array | null>()
    for (const layer of descriptorsIn(await registry.manifest(reference), 'layers').toReversed()) {
      const [verify, blob] = [verifierOf(layer, digest, now), layer['digest']]
      if (verify === null || !isDigest(blob)) continue
      await attempt(async () => {
        reads += 1
        const text = texts.get(blob) ?? (await registry.blob(blob))
        if (text === null || text.length > MAX_SIGNATURE_BYTES) return
        texts.set(blob, text)
        for (const key of missing) if (verify(text, key)) missing.delete(key)
      })
    }
  }
  const readReferrers = async (descriptors: readonly Fields[]): Promise<void> => {
    for (const { digest: referrer } of descriptors.filter(maySign)) {
      if (!isDigest(referrer) || seen.has(referrer)) continue
      seen.add(referrer)
      await attempt(async () => {
        await readManifest(referrer)
      })
    }
  }
  // Signatures lie in three places: under cosign's own tag, in the referrers API, and in an index under a tag that
  // stands in for that API.
  const tag = digest.replace(':', '-')
  await attempt(async () => {
    await readManifest(`${tag}.sig`)
  })
  await attempt(async () => {
    for await (const page of registry.referrers(digest)) {
      await readReferrers(page)
      if (isOver()) return
    }
  })
  await attempt(async () => {
    await readReferrers(descriptorsIn(await registry.manifest(tag), 'manifests'))
  })
  // If no signer was found, a failed read may have hidden one. So the image must not be reported as unsigned.
  if (failures.length > 0 && missing.size === keys.length) throw failures[0]
  return keys.filter((key) => !missing.has(key))
}
