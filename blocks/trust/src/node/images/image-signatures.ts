// Finds out which keys of the policy have signed a container image, with cosign, Notation or Notary.

import { toNumber } from '@leastwise/base'
import type { ImageSignatures } from '../../admit/admit.ts'
import { type ImageReference } from '../../admit/image-reference.ts'
import { isPem, type Rule } from '../../admit/policy.ts'
import { namesRegistry, possibleImageRules } from '../../admit/rules.ts'
import { TrustError } from '../../errors.ts'
import { formatCause } from '../../failure-cause.ts'
import type { Repository } from '../../verify/repository.ts'
import { httpSourceThrough } from '../sources/sources.ts'
import { formatCertificateRemedy, isCertificateError, sendWithDockerCertificates } from './docker-certificates.ts'
import { type ImageKey, openImageKey } from './image-key.ts'
import { findNotarySigners, type NotarySigned } from './notary-signatures.ts'
import { digestOf, type ImageRegistry, registryOf } from './registry.ts'
import { findRegistrySigners } from './registry-signatures.ts'
import { credentialsFor, type ImageSearch, readImageSearch, requireImage, searchDeadline } from './resolve-image.ts'

function keysOf(rules: readonly Rule[], now: number): readonly ImageKey[] {
  const pems = rules.flatMap(({ signers }) => signers.filter(isPem))
  const opened = pems.map((pem) => openImageKey(pem, now)).filter((key) => key !== null)
  // One key in two texts, such as with its certificate, is one signer.
  return opened.filter(({ key }, at) => opened.findIndex((other) => other.key.equals(key)) === at)
}

/**
 * Returns the digest of an image, or `null` if the registry has no such image. A digest in the reference wins over its
 * tag, so the result has the tag only if the registry resolves it to the same digest.
 */
async function resolve(registry: ImageRegistry, { tag, sha256 }: ImageReference) {
  const tagged = tag === null ? null : await registry.manifest(tag)
  const found = tagged === null ? null : digestOf(tagged).slice('sha256:'.length)
  // The tag counts if the reference has no digest, or the same digest as the tag.
  if (tag !== null && found !== null && found === (sha256 ?? found)) return { sha256: found, tag }
  // Otherwise only the reference's digest can name the image, and the registry must have its manifest.
  return sha256 === null || (await registry.manifest(`sha256:${sha256}`)) === null ? null : { sha256 }
}

/**
 * Looks up an image in its registry, and returns which keys of the policy have signed it. It contacts a server only if
 * a rule for the image lists keys.
 *
 * It accepts these signatures:
 *
 * - **cosign, as a JSON payload or as a Sigstore bundle:** if the policy lists the key. Transparency logs are not
 *   checked.
 * - **Notation, in JSON or COSE:** if the policy lists the signing certificate. Listing its CA is not enough.
 * - **Docker Notary:** if the rule has `notary`. The signed tag then determines the digest.
 *
 * It never accepts attestations, such as SBOMs. Certificates of Sigstore's CA are not supported yet. A multi-platform
 * image needs a signature of its index. Credentials go only to their `host`.
 *
 * Import this function from `leastwise/trust/node/images`, and pass its result to {@link admit}. Run the image by the
 * digest in the verdict, because a tag can change.
 *
 * @param repository - The signed metadata that the node has verified last.
 * @param image - The image reference, as the task names it.
 * @returns The value for the task's field `signatures`. It is `null` if no rule for the image lists keys, or if the
 *   image does not exist.
 * @throws {@link TrustError} `SOURCE_UNREACHABLE` if a request to a server fails, `KEY_INVALID` if the policy lists an
 *   invalid key, `NAME_INVALID` for an invalid reference, and the codes for invalid Notary metadata.
 *
 * @example
 * ```ts no-run needs a registry
 * import { generateKeyPairSync } from 'node:crypto'
 * import { readFileSync } from 'node:fs'
 * import { clearWrapper } from 'leastwise/raftlog'
 * import { admit, createTrust } from 'leastwise/trust'
 * import { createPublisher, directorySource, systemTrust } from 'leastwise/trust/node'
 * import { imageSignatures } from 'leastwise/trust/node/images'
 *
 * const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' }) // stands for your cosign.pub
 * const publisher = await createPublisher({ directory: 'trust', wrapper: clearWrapper })
 * await publisher.setPolicy({ rules: [{ signers: [String(publicKey.export({ format: 'pem', type: 'spki' }))] }] })
 * const ports = systemTrust({ file: 'seen', source: directorySource('trust/public') })
 * const trust = await createTrust(readFileSync('trust/public/root.json'), ports)
 * const repository = await trust.refresh()
 *
 * const image = 'registry.example/shop/app:1'
 * const credentials = [{ host: 'registry.example', username: 'ci', password: 'the password' }]
 * const signatures = await imageSignatures(repository, image, { credentials })
 * const verdict = admit(repository, { image, command: [], wants: {}, signatures }, { zone: null }, Date.now())
 * assert.equal(verdict.allowed, false) // The new key has signed nothing.
 * ```
 */
export async function imageSignatures(
  repository: Repository | null,
  image: string,
  search: ImageSearch = {},
): Promise<ImageSignatures | null> {
  const settings = readImageSearch('imageSignatures', search)
  const { credentials, now = Date.now } = settings
  const reference = requireImage(image)
  const rules = repository === null ? [] : possibleImageRules(repository, reference)
  if (!rules.some(({ signers }) => signers.some(isPem))) return null
  const keys = keysOf(rules, toNumber('the result of now()', now()))
  const { name } = reference
  const host = name.slice(0, name.indexOf('/'))
  using deadline = searchDeadline(settings)
  const { signal } = deadline
  const askNotary = async (server: string | undefined): Promise<NotarySigned | null> => {
    if (server === undefined) return null
    const url = new URL(`${server.replace(/\/$/, '')}/v2/${name}/_trust/tuf/`)
    // With `false`, a Notary server gets only credentials that name its host.
    const own = credentialsFor(url.host, credentials, false)
    const source = httpSourceThrough(sendWithDockerCertificates(url.host), url, {
      signal,
      ...(own === undefined ? {} : { credentials: { ...own, host: url.host } }),
    })
    return await findNotarySigners(source, reference, keys, now())
  }
  try {
    // If a Notary server has a signature, that decides the digest. Otherwise the registry resolves the reference.
    const signed = await askNotary(rules.find(({ notary }) => notary !== undefined)?.notary)
    // Credentials without a host go only to a registry that the policy names, because a task can name any registry.
    const isChosen = rules.some((rule) => namesRegistry(rule, name))
    const registry = registryOf(name, credentialsFor(host, credentials, isChosen), signal)
    const found = signed ?? (await resolve(registry, reference))
    if (found === null) return null
    const known = signed?.keys ?? []
    // The registry may have signatures of further keys. Its failure does not undo those that Notary has shown.
    const others = keys.filter((key) => !known.includes(key))
    const more = await findRegistrySigners(registry, `sha256:${found.sha256}`, others, now()).catch(
      (error: unknown) => {
        if (known.length === 0) throw error
        return []
      },
    )
    return { ...found, keys: [...known, ...more].map(({ pem }) => pem) }
  } catch (error) {
    if (error instanceof TrustError) throw error
    const remedy = isCertificateError(error) ? `; ${formatCertificateRemedy(host)}` : ''
    const message = `the registry ${host} cannot be asked for signatures${formatCause(error)}${remedy}`
    throw new TrustError('SOURCE_UNREACHABLE', message, { cause: error })
  }
}
