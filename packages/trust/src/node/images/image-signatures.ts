import type { ImageSignatures } from '../../admit/admit.ts'
import { imageKeysOf } from '../../admit/image-keys.ts'
import { parseImage } from '../../admit/image-reference.ts'
import { TrustError } from '../../errors.ts'
import { isObject, listIn, objectIn, textIn } from '../../json/fields.ts'
import type { JsonObject } from '../../json/json.ts'
import { readObject } from '../../json/read-json.ts'
import type { Repository } from '../../verify/repository.ts'
import type { Credentials } from '../fetch-as.ts'
import { isSignedBundle, isSignedText } from './cosign.ts'
import { type ImageKey, openImageKey } from './image-key.ts'
import { isSignedEnvelope } from './notation.ts'
import { digestOf, type ImageRegistry, registryOf } from './registry.ts'

/** Options of {@link imageSignatures}. */
export interface ImageSearch {
  /** For a registry that asks for them. */
  readonly credentials?: Credentials
  /** How long the registry has for everything; 30 seconds unless it is given. */
  readonly timeoutMs?: number
  /** The present, in ms since 1970; the machine's clock unless it is given. */
  readonly now?: () => number
}

const TIMEOUT_MS = 30_000
/** More are not looked at. */
const MAX_SIGNATURES = 64
const COSIGN_TEXT = 'application/vnd.dev.cosign.simplesigning.v1+json'
const COSIGN_BUNDLE = /^application\/vnd\.dev\.sigstore\.bundle[.+]/
const NOTATION_JSON = 'application/jose+json'

/** Says whether a key made one signature. */
type Check = (key: ImageKey) => boolean

/**
 * Returns the objects of a list in a file, or none if it has no such list. Any user who may push can corrupt such a
 * file.
 */
function objectsIn(file: Uint8Array, name: string): readonly JsonObject[] {
  try {
    return listIn(readObject(file).members, name).filter(isObject).slice(0, MAX_SIGNATURES)
  } catch {
    return []
  }
}

/** The signature in a layer of a manifest, or `null` if it holds none that is known here. */
async function checkIn(layer: JsonObject, digest: string, registry: ImageRegistry, now: number): Promise<Check | null> {
  const type = textIn(layer, 'mediaType')
  if (type !== COSIGN_TEXT && type !== NOTATION_JSON && !COSIGN_BUNDLE.test(type)) return null
  const text = await registry.blob(textIn(layer, 'digest'))
  if (text === null) return null
  if (type === NOTATION_JSON) return ({ key }) => isSignedEnvelope(text, digest, key, now)
  if (type !== COSIGN_TEXT) return ({ key }) => isSignedBundle(text, digest, key)
  const signature = textIn(objectIn(layer, 'annotations'), 'dev.cosignproject.cosign/signature')
  return ({ key }) => isSignedText(text, signature, digest, key)
}

/** The manifests that may hold signatures of a digest: cosign's own tag, and what refers to the digest. */
async function* manifestsOn(digest: string, registry: ImageRegistry): AsyncGenerator<Uint8Array> {
  const tag = digest.replace(':', '-')
  const own = await registry.manifest(`${tag}.sig`)
  if (own !== null) yield own
  const list = (await registry.referrers(digest)) ?? (await registry.manifest(tag))
  for (const each of list === null ? [] : objectsIn(list, 'manifests')) {
    const manifest = await registry.manifest(textIn(each, 'digest'))
    if (manifest !== null) yield manifest
  }
}

/** What a spoilt signature is worth. */
const isGood = (check: Check, key: ImageKey): boolean => {
  try {
    return check(key)
  } catch {
    return false
  }
}

/**
 * Looks an image up in its registry, and which keys of the policy have signed it with cosign or Notation. The registry is asked only if the rule for
 * the image names keys.
 *
 * These signatures count:
 *
 * - **cosign, as a text or as a Sigstore bundle:** with the key that the policy names; transparency logs are not asked.
 * - **Notation, in JSON:** with the certificate that signed, not with the CA above it.
 * - **Attestations, such as lists of parts:** never.
 * - **Notation in COSE; certificates of Sigstore's CA:** not yet.
 *
 * @param repository - What the node verified last.
 * @param image - As the task names it.
 * @returns What {@link admit} wants to know as `signatures`; `null` if it need not, or if the registry has no such image.
 * @throws {@link TrustError} `SOURCE_UNREACHABLE` if the registry cannot be asked, `KEY_INVALID` if the policy names a key that is none.
 */
export async function imageSignatures(
  repository: Repository | null,
  image: string,
  { credentials, timeoutMs = TIMEOUT_MS, now = Date.now }: ImageSearch = {},
): Promise<ImageSignatures | null> {
  const reference = parseImage(image)
  const pems = repository === null || reference === null ? [] : imageKeysOf(repository, reference)
  if (reference === null || pems.length === 0) return null
  const opened = pems.map((pem) => openImageKey(pem, now())).filter((key) => key !== null)
  // One key in two texts, such as with its certificate, is one signer.
  const keys = opened.filter(({ key }, at) => opened.findIndex((other) => other.key.equals(key)) === at)
  const registry = registryOf(reference.name, credentials, AbortSignal.timeout(timeoutMs))
  try {
    const wanted = reference.sha256 === null ? null : `sha256:${reference.sha256}`
    const manifest = await registry.manifest(wanted ?? reference.tag ?? '')
    if (manifest === null || (wanted !== null && digestOf(manifest) !== wanted)) return null
    const digest = digestOf(manifest)
    const found = new Set<string>()
    for await (const signed of manifestsOn(digest, registry)) {
      for (const layer of objectsIn(signed, 'layers')) {
        const check = await checkIn(layer, digest, registry, now())
        for (const key of keys) if (check !== null && isGood(check, key)) found.add(key.pem)
      }
      if (found.size === keys.length) break
    }
    return { sha256: digest.slice('sha256:'.length), keys: [...found] }
  } catch (error) {
    if (error instanceof TrustError) throw error
    throw new TrustError('SOURCE_UNREACHABLE', 'registry cannot be asked for signatures; see the cause', {
      cause: error,
    })
  }
}
