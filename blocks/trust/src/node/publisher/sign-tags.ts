// Implements `signTags`, which signs the tags of an image on a Notary server for Docker Content Trust.
//
// A collection is the signed metadata of one image name. Each of its roles signs a list of tags with their digests. The
// owner delegates to a role by naming its keys, and the tags that it covers.

import { copyArgument, FUNCTION, having, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import type { Signer } from '@leastwise/identity/ports.ts'
import { TrustError } from '../../errors.ts'
import { AnswerError, formatCause } from '../../failure-cause.ts'
import { canonicalJson, writeJson } from '../../json/canonical-json.ts'
import { isSha256, objectIn } from '../../json/fields.ts'
import type { JsonObject } from '../../json/json.ts'
import { jsonOf } from '../../json/json-of.ts'
import { readObject } from '../../json/read-json.ts'
import type { Delegation, Targets } from '../../metadata.ts'
import { stamped } from '../../publish/bodies.ts'
import type { Role } from '../../verify/repository.ts'
import type { Trust } from '../../verify/trust.ts'
import { systemKeys } from '../checking/system-keys.ts'
import { checkCredentials } from '../sources/credentials.ts'
import { type Credentials, fetchAs, splitCredentials, statusError } from '../sources/fetch-as.ts'
import { isSuccess } from '../sources/follow-redirects.ts'

/** A signed list is valid for three years, as with Notary's own client. */
const LIFETIME_MS = 3 * 366 * 24 * 60 * 60 * 1000
const UPLOAD_TIMEOUT_MS = 60_000
const MAX_ANSWER_BYTES = 500
const TAG = /^\w[\w.-]{0,127}$/
const HALF_BYTES = 32

/** Options of {@link signTags}. */
export interface TagSigning {
  /** The {@link Trust} for the image's Notary collection. It must use the dialect `notary`. */
  readonly trust: Trust
  /** The URL of the collection on the Notary server, as for {@link httpSource}. */
  readonly url: string | URL
  /** The login, if the server requires one. */
  readonly credentials?: Credentials
  /** The P-256 signing key. The collection's owner must have added it, for example with `docker trust signer add`. */
  readonly signer: Signer
  /** Returns the current time in epoch milliseconds. Default: the system clock. */
  readonly now?: () => number
}

const OPTIONS: Rules<TagSigning> = {
  trust: having('refresh', 'a result of createTrust or openTrust'),
  url: { expected: 'a URL', test: (url) => URL.canParse(String(url)) },
  credentials: optional(OBJECT),
  signer: having('sign', 'a signer'),
  now: optional(FUNCTION),
}

/** A role that the key signs for, and its present list of tags. */
interface OwnRole extends Pick<Delegation, 'role' | 'covers'> {
  /** The id under which the role lists the key. */
  readonly keyId: string
  /** It is `null` until the role has signed its first list. */
  readonly list: Targets | null
}

/** Walks down the delegations of a role, and yields each delegated role that lists the key with this fingerprint. */
function* rolesOf(fingerprint: string, { metadata, delegated }: Role): Generator<OwnRole> {
  const lists = new Map(delegated.map(({ delegation, role }) => [delegation.role, role]))
  for (const { role, signers, covers } of metadata.delegations) {
    const found = lists.get(role)
    const [keyId] = [...signers.keys].find(([, key]) => key.fingerprint === fingerprint) ?? []
    // A string is the code with which the role's list was refused.
    if (typeof found === 'string') {
      if (keyId !== undefined) throw new TrustError(found, 'the list of a role that this key signs for is refused')
    } else {
      if (keyId !== undefined) yield { role, covers, keyId, list: found?.metadata ?? null }
      if (found !== undefined) yield* rolesOf(fingerprint, found)
    }
  }
}

/** Converts an ECDSA signature from DER to the form that Notary wants: r and then s, in 32 bytes each. */
function plainOf(der: Uint8Array): Buffer {
  const halves = Buffer.alloc(2 * HALF_BYTES)
  // The sequence and each of its two integers begin with two bytes: a tag and a length.
  let at = 2
  for (const end of [HALF_BYTES, 2 * HALF_BYTES]) {
    const length = der[at + 1] ?? 0
    const number = der.subarray(at + 2, at + 2 + length)
    // DER may put a zero before a number as its sign, and omits other leading zeros. So the number is cut or padded.
    const digits = number.subarray(Math.max(0, length - HALF_BYTES))
    halves.set(digits, end - digits.length)
    at += 2 + length
  }
  return halves
}

/** Returns the signed file of the role's next list. A target that is null removes its tag. */
async function listWith(
  targets: readonly (readonly [string, object | null])[],
  { list, keyId }: OwnRole,
  { signer, now = Date.now }: TagSigning,
): Promise<Uint8Array<ArrayBuffer>> {
  const before: JsonObject =
    list === null
      ? (jsonOf({ _type: 'Targets', delegations: { keys: {}, roles: [] }, targets: {} }) as JsonObject)
      : readObject(list.signed).members
  const all = new Map(objectIn(before, 'targets'))
  for (const [tag, target] of targets) {
    if (target === null) all.delete(tag)
    else all.set(tag, jsonOf(target))
  }
  const signed = stamped(new Map([...before, ['targets', all]] as const), (list?.version ?? 0) + 1, now() + LIFETIME_MS)
  const sig = plainOf(await signer.sign(canonicalJson(signed))).toString('base64')
  const signatures = writeJson(jsonOf([{ keyid: keyId, method: 'ecdsa', sig }]))
  // The server names a file by the digest of the bytes that it would write itself. So these bytes must be the same,
  // with `signed` before `signatures`, and with no needless zero in the time of expiry.
  return Buffer.concat([
    Buffer.from('{"signed":'),
    writeJson(signed),
    Buffer.from(',"signatures":'),
    signatures,
    Buffer.from('}'),
  ])
}

async function upload(lists: ReadonlyMap<string, Uint8Array<ArrayBuffer>>, signing: TagSigning): Promise<void> {
  const form = new FormData()
  for (const [role, list] of lists) form.append('files', new Blob([list]), role)
  // This `Response` only encodes the form as a multipart body, with its content type.
  const encoded = new Response(form)
  const { url: place, credentials } = splitCredentials(signing.url, signing.credentials)
  place.pathname = `${place.pathname.replace(/\/$/, '')}/`
  try {
    const answer = await fetchAs(place, credentials)(place, {
      method: 'POST',
      headers: Object.fromEntries(encoded.headers),
      body: new Uint8Array(await encoded.arrayBuffer()),
      maxBytes: MAX_ANSWER_BYTES,
      signal: AbortSignal.timeout(UPLOAD_TIMEOUT_MS),
    })
    // Only the code of the server's error is repeated. Its text may quote the credentials.
    const code = /"code":\s*"([A-Z_]{1,40})"/.exec(answer.body.toString())?.[1]
    if (!isSuccess(answer))
      throw new AnswerError(`${statusError(answer.status).message}${code === undefined ? '' : ` (${code})`}`)
  } catch (error) {
    throw new TrustError('SOURCE_UNREACHABLE', `the server did not take the signatures${formatCause(error)}`, {
      cause: error,
    })
  }
}

/**
 * Signs tags of an image on a Docker Notary server, as `docker trust sign` does. It signs in each role that has the
 * key. Docker engines with content trust can then pull these tags.
 *
 * The signer is a P-256 key, for example from `openSigner` of `leastwise/identity/node`. The owner of the repository
 * must add its public key once, and let the server sign snapshots. `docker trust signer add` does both.
 *
 * ```ts
 * const url = 'https://notary.example/v2/registry.example/shop/app/_trust/tuf/'
 * const trust = await createTrust(root, systemTrust({ file: 'app/seen', source: httpSource(url), dialect: 'notary' }))
 * // `docker push` prints the digest and the length of the manifest.
 * await signTags({ '1.2': { sha256, length } }, { trust, url, signer })
 * ```
 *
 * @param tags - The SHA-256 (hex) and the length of each tag's manifest. `null` revokes the signature of a tag.
 * @returns The roles that have signed. The result on the server is verified as a node would verify it.
 * @throws {@link TrustError} `DELEGATION_REFUSED` if the key may not sign one of the tags. Nothing is signed then.
 */
export async function signTags(
  tags: Readonly<Record<string, { readonly sha256: string; readonly length: number } | null>>,
  signing: TagSigning,
): Promise<readonly string[]> {
  const copied = readOptions('signTags', copyArgument(signing), OPTIONS)
  checkCredentials('signTags', copied.credentials)
  const { trust, signer } = copied
  const targets = Object.entries(tags).map(([tag, image]) => {
    if (!TAG.test(tag)) throw new TrustError('NAME_INVALID', 'an image is signed by its tag, such as "1.2"')
    if (image === null) return [tag, null] as const
    if (!isSha256(image.sha256) || !Number.isSafeInteger(image.length) || image.length < 1)
      throw new TrustError(
        'METADATA_MALFORMED',
        'an image is signed by the SHA-256 of its manifest, in hex alone, and its length',
      )
    const sha256 = Buffer.from(image.sha256, 'hex').toString('base64')
    return [tag, { hashes: { sha256 }, length: image.length }] as const
  })
  const key = systemKeys.openKey({ scheme: 'ecdsa-p256', form: 'spki', bytes: signer.publicKey, ecdsa: 'plain' })
  if (key === null) throw new TrustError('KEY_INVALID', 'a key that signs for Docker Notary must be P-256')

  const ownRoles = async (): Promise<readonly OwnRole[]> => [
    ...rolesOf(key.fingerprint, (await trust.refresh()).targets),
  ]
  const roles = await ownRoles()
  if (!targets.every(([tag]) => roles.some(({ covers }) => covers(tag))))
    throw new TrustError('DELEGATION_REFUSED', 'this key may not sign the tag; the owner of the collection must add it')
  const lists = new Map<string, Uint8Array<ArrayBuffer>>()
  for (const role of roles) {
    const own = targets.filter(([tag]) => role.covers(tag))
    if (own.length > 0) lists.set(role.role, await listWith(own, role, copied))
  }
  if (lists.size > 0) await upload(lists, copied)
  // This fetches the result from the server, and throws if a node would refuse it.
  await ownRoles()
  return [...lists.keys()]
}
