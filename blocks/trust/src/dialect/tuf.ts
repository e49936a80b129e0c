import { formatHex } from '@leastwise/base'
import type { Digest } from '@leastwise/identity/ports.ts'
import { TrustError } from '../errors.ts'
import { matchesGlob } from '../glob.ts'
import {
  countIn,
  decodeBase64,
  decodeHex,
  isList,
  isObject,
  isSha256,
  listIn,
  namesIn,
  objectIn,
  textIn,
} from '../json/fields.ts'
import type { Json, JsonObject } from '../json/json.ts'
import type { Delegation, Dialect, FileFacts, Metadata, Target } from '../metadata.ts'
import type { KeyReader, PublicKey, WrittenKey } from '../ports.ts'
import { readSignedFile } from './signed-file.ts'
import { readSigners } from './signers.ts'

const VERSION = /^1\.\d+(\.\d+)*$/
/** RFC 3339. The specification wants whole seconds in UTC, but writers in Go add fractions and offsets. */
const INSTANT = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.\d+)?(Z|[+-]\d\d:\d\d)$/
const ENDING = '.json'
/** go-tuf labels the SubjectPublicKeyInfo of an RSA key as `RSA PUBLIC KEY`. */
const PEM = /^\s*-----BEGIN (?:RSA )?PUBLIC KEY-----([A-Za-z0-9+/=\s]+)-----END (?:RSA )?PUBLIC KEY-----\s*$/
/** The DER before the point in a SubjectPublicKeyInfo of P-256. Earlier releases of go-tuf write the point alone. */
const P256_HEAD = '3059301306072a8648ce3d020106082a8648ce3d030107034200'
const SCHEMES: Readonly<Record<string, WrittenKey['scheme']>> = {
  ed25519: 'ed25519',
  'ecdsa-sha2-nistp256': 'ecdsa-p256',
  'ecdsa-sha2-nistp384': 'ecdsa-p384',
  'rsassa-pss-sha256': 'rsa-pss',
}

const malformed = (what: string): TrustError => new TrustError('METADATA_MALFORMED', `metadata has ${what}`)

function expiryOf(body: JsonObject): number {
  const [, time = '', zone = ''] = INSTANT.exec(textIn(body, 'expires')) ?? []
  const instant = time === '' ? Number.NaN : Date.parse(`${time}${zone}`)
  // A day that its month does not have would be read as one of the next month.
  if (Number.isNaN(instant) || new Date(`${time}Z`).toISOString().slice(0, 19) !== time)
    throw malformed('an end that is no instant')
  return instant
}

/** The key, or `null` if it is of a kind that is not known here. */
function readKey(key: Json, reader: KeyReader): PublicKey | null {
  if (!isObject(key)) throw malformed('a key that is no object')
  const written = textIn(objectIn(key, 'keyval'), 'public')
  const name = textIn(key, 'scheme')
  const scheme = Object.hasOwn(SCHEMES, name) ? SCHEMES[name] : undefined
  if (scheme === undefined) return null
  const pem = PEM.exec(written)?.[1]?.replaceAll(/\s/g, '')
  const isRaw = pem === undefined && scheme === 'ed25519'
  const bytes = pem === undefined ? decodeHex(isRaw ? written : `${P256_HEAD}${written}`) : decodeBase64(pem)
  if (bytes === null || bytes.length === 0) return null
  return reader.openKey({ scheme, form: isRaw ? 'raw' : 'spki', bytes, ecdsa: 'der' })
}

function readKeys(body: JsonObject, reader: KeyReader): ReadonlyMap<string, PublicKey> {
  const keys = [...objectIn(body, 'keys')].map(([id, key]) => [id, readKey(key, reader)] as const)
  return new Map(keys.flatMap(([id, key]) => (key === null ? [] : [[id, key] as const])))
}

function sha256In(facts: JsonObject): string | null {
  const hashes = facts.get('hashes')
  if (hashes === undefined) return null
  // Another hash alone would leave the file unchecked.
  const sha256 = textIn(objectIn(facts, 'hashes'), 'sha256').toLowerCase()
  if (!isSha256(sha256)) throw malformed('a SHA-256 that is none')
  return sha256
}

const factsIn = (files: JsonObject, name: string): FileFacts => {
  const facts = objectIn(files, name)
  return {
    version: countIn(facts, 'version', 1),
    length: facts.get('length') === undefined ? null : countIn(facts, 'length', 0),
    sha256: sha256In(facts),
  }
}

function readTarget(targets: JsonObject, name: string): Target {
  const target = objectIn(targets, name)
  const sha256 = sha256In(target)
  if (sha256 === null) throw malformed('a target without a SHA-256')
  return { length: countIn(target, 'length', 0), sha256, custom: target.get('custom') ?? null }
}

function coverage(role: JsonObject, digest: Digest): Delegation['covers'] {
  const [paths, prefixes] = [role.get('paths'), role.get('path_hash_prefixes')]
  if (isList(paths) === isList(prefixes)) throw malformed('a delegation without one way to say what it covers')
  if (isList(paths)) {
    const patterns = namesIn(role, 'paths')
    return (name) => patterns.some((pattern) => matchesGlob(pattern, name))
  }
  const beginnings = namesIn(role, 'path_hash_prefixes').map((prefix) => prefix.toLowerCase())
  return (name) => {
    const hash = formatHex(digest.sha256(new TextEncoder().encode(name)))
    return beginnings.some((beginning) => hash.startsWith(beginning))
  }
}

function readDelegations(body: JsonObject, reader: KeyReader, digest: Digest): readonly Delegation[] {
  // Writers in Go put `null` for an empty object or list.
  if ((body.get('delegations') ?? null) === null) return []
  const delegations = objectIn(body, 'delegations')
  if (delegations.get('succinct_roles') !== undefined) throw malformed('succinct roles, which are not supported')
  if (delegations.get('roles') === null) return []
  const keys = readKeys(delegations, reader)
  const roles = listIn(delegations, 'roles').map((role): Delegation => {
    if (!isObject(role)) throw malformed('a delegation that is no object')
    return {
      role: textIn(role, 'name'),
      signers: readSigners(role, keys),
      covers: coverage(role, digest),
      terminating: role.get('terminating') === true,
    }
  })
  const names = new Set(roles.map(({ role }) => role))
  if (names.size !== roles.length || ['root', 'timestamp', 'snapshot', 'targets', ''].some((name) => names.has(name)))
    throw malformed('a delegation to a name that is taken')
  return roles
}

/** Returns the parser for metadata in the format of The Update Framework (TUF), specification 1.0. */
export function tufDialect(reader: KeyReader, digest: Digest): Dialect {
  const open = (bytes: Uint8Array, type: string): { readonly body: JsonObject; readonly common: Metadata } => {
    const { body, signatures, signed } = readSignedFile(bytes, type, (signature) => decodeHex(textIn(signature, 'sig')))
    if (!VERSION.test(textIn(body, 'spec_version'))) throw malformed('another version of the specification than 1')
    return { body, common: { version: countIn(body, 'version', 1), expires: expiryOf(body), signed, signatures } }
  }
  return {
    keepsRoles: true,
    fileName: (role, version) => `${version === null ? '' : `${version}.`}${encodeURIComponent(role)}${ENDING}`,
    readRoot: (bytes) => {
      const { body, common } = open(bytes, 'root')
      const keys = readKeys(body, reader)
      const roles = objectIn(body, 'roles')
      const signers = (name: string): ReturnType<typeof readSigners> => readSigners(objectIn(roles, name), keys)
      return {
        ...common,
        consistent: body.get('consistent_snapshot') === true,
        roles: {
          root: signers('root'),
          timestamp: signers('timestamp'),
          snapshot: signers('snapshot'),
          targets: signers('targets'),
        },
      }
    },
    readTimestamp: (bytes) => {
      const { body, common } = open(bytes, 'timestamp')
      return { ...common, snapshot: factsIn(objectIn(body, 'meta'), `snapshot${ENDING}`) }
    },
    readSnapshot: (bytes) => {
      const { body, common } = open(bytes, 'snapshot')
      const files = objectIn(body, 'meta')
      const facts = [...files.keys()].flatMap((name) => {
        if (!name.endsWith(ENDING)) throw malformed('a file name without its ending')
        // Some repositories still name the root, and not always the one in force. It is found by its versions alone.
        return name === `root${ENDING}` ? [] : [[name.slice(0, -ENDING.length), factsIn(files, name)] as const]
      })
      return { ...common, files: new Map(facts) }
    },
    readTargets: (bytes) => {
      const { body, common } = open(bytes, 'targets')
      const targets = objectIn(body, 'targets')
      return {
        ...common,
        targets: new Map([...targets.keys()].map((name) => [name, readTarget(targets, name)])),
        delegations: readDelegations(body, reader, digest),
      }
    },
  }
}
