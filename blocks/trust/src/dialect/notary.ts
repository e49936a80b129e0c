import { formatHex } from '@leastwise/base'
import type { Digest } from '@leastwise/identity/ports.ts'
import { TrustError } from '../errors.ts'
import { canonicalJson } from '../json/canonical-json.ts'
import { countIn, decodeBase64, isObject, listIn, namesIn, objectIn, textIn } from '../json/fields.ts'
import type { Json, JsonObject } from '../json/json.ts'
import type { Delegation, Dialect, FileFacts, Metadata, Target } from '../metadata.ts'
import type { KeyReader, PublicKey, WrittenKey } from '../ports.ts'
import { readSignedFile } from './signed-file.ts'
import { readSigners } from './signers.ts'

const INSTANT = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.\d+)?(Z|[+-]\d\d:\d\d)$/
const ROLE_PART = /^[a-z0-9_-]+$/

/** What each kind of key is. */
const KINDS: Readonly<Record<string, { readonly scheme: WrittenKey['scheme']; readonly form: WrittenKey['form'] }>> = {
  ecdsa: { scheme: 'ecdsa-p256', form: 'spki' },
  'ecdsa-x509': { scheme: 'ecdsa-p256', form: 'certificate' },
  rsa: { scheme: 'rsa-pss', form: 'spki' },
  'rsa-x509': { scheme: 'rsa-pss', form: 'certificate' },
  ed25519: { scheme: 'ed25519', form: 'raw' },
}
/** How signatures are made that count. Those of RSA that are no PSS do not. */
const METHODS: ReadonlySet<string> = new Set(['ecdsa', 'rsapss', 'eddsa'])

const malformed = (what: string): TrustError => new TrustError('METADATA_MALFORMED', `metadata has ${what}`)

function expiryOf(body: JsonObject): number {
  const [, time, zone] = INSTANT.exec(textIn(body, 'expires')) ?? []
  const instant = time === undefined || zone === undefined ? Number.NaN : Date.parse(`${time}${zone}`)
  if (Number.isNaN(instant)) throw malformed('an end that is no instant')
  return instant
}

function sha256In(facts: JsonObject): string {
  const hash = decodeBase64(textIn(objectIn(facts, 'hashes'), 'sha256'))
  if (hash?.length !== 32) throw malformed('a SHA-256 that is none')
  return formatHex(hash)
}

const factsIn = (files: JsonObject, name: string): FileFacts => {
  const facts = objectIn(files, name)
  return { version: null, length: countIn(facts, 'length', 0), sha256: sha256In(facts) }
}

const readTarget = (targets: JsonObject, name: string): Target => {
  const target = objectIn(targets, name)
  return { length: countIn(target, 'length', 0), sha256: sha256In(target), custom: target.get('custom') ?? null }
}

/** Notary writes `null` for a list from which the last member was taken. */
const withList = (members: JsonObject, name: string): JsonObject =>
  (members.get(name) ?? null) === null ? new Map([...members, [name, []]]) : members

/** Returns the parser for the metadata of a Docker Notary server, which has one collection for each image name. */
export function notaryDialect(reader: KeyReader, digest: Digest): Dialect {
  /** An id that is not that of its key could give one key two votes, or another's. */
  const idOf = (keytype: string, key: string): string => {
    const keyval = new Map<string, Json>([
      ['private', null],
      ['public', key],
    ])
    return formatHex(
      digest.sha256(
        canonicalJson(
          new Map<string, Json>([
            ['keytype', keytype],
            ['keyval', keyval],
          ]),
        ),
      ),
    )
  }

  const readKeys = (body: JsonObject): ReadonlyMap<string, PublicKey> => {
    const keys = [...objectIn(body, 'keys')].flatMap(([id, key]) => {
      if (!isObject(key)) throw malformed('a key that is no object')
      const [keytype, text] = [textIn(key, 'keytype'), textIn(objectIn(key, 'keyval'), 'public')]
      const kind = Object.hasOwn(KINDS, keytype) ? KINDS[keytype] : undefined
      const bytes = decodeBase64(text)
      if (kind === undefined || bytes === null) return []
      if (idOf(keytype, text) !== id) throw malformed('a key under the id of another one')
      const opened = reader.openKey({ scheme: kind.scheme, form: kind.form, bytes, ecdsa: 'plain' })
      return opened === null ? [] : [[id, opened] as const]
    })
    return new Map(keys)
  }

  const readDelegations = (body: JsonObject, parent: string): readonly Delegation[] => {
    const delegations = body.get('delegations')
    if (!isObject(delegations)) return []
    const keys = readKeys(delegations)
    const roles = listIn(withList(delegations, 'roles'), 'roles').map((role): Delegation => {
      if (!isObject(role)) throw malformed('a delegation that is no object')
      const name = textIn(role, 'name')
      if (!name.startsWith(`${parent}/`) || !ROLE_PART.test(name.slice(parent.length + 1)))
        throw malformed('a delegation that is not right below its role')
      const beginnings = namesIn(withList(role, 'paths'), 'paths')
      return {
        role: name,
        signers: readSigners(withList(role, 'keyids'), keys),
        covers: (target) => beginnings.some((beginning) => target.startsWith(beginning)),
        terminating: false,
        overrides: name === 'targets/releases',
      }
    })
    if (new Set(roles.map(({ role }) => role)).size !== roles.length) throw malformed('a delegation twice')
    return roles
  }

  const open = (bytes: Uint8Array, type: string): { readonly body: JsonObject; readonly common: Metadata } => {
    const { body, signatures, signed } = readSignedFile(bytes, type, (signature) =>
      METHODS.has(textIn(signature, 'method').toLowerCase()) ? decodeBase64(textIn(signature, 'sig')) : null,
    )
    return { body, common: { version: countIn(body, 'version', 1), expires: expiryOf(body), signed, signatures } }
  }

  return {
    keepsRoles: false,
    fileName: (role, version) => `${version === null ? '' : `${version}.`}${role}.json`,
    readRoot: (bytes) => {
      const { body, common } = open(bytes, 'Root')
      const keys = readKeys(body)
      const roles = objectIn(body, 'roles')
      const signers = (name: string): ReturnType<typeof readSigners> => readSigners(objectIn(roles, name), keys)
      const collection = [...signers('root').keys.values()][0]?.commonName
      return {
        ...common,
        ...(collection === undefined ? {} : { collection }),
        consistent: false,
        roles: {
          root: signers('root'),
          timestamp: signers('timestamp'),
          snapshot: signers('snapshot'),
          targets: signers('targets'),
        },
      }
    },
    readTimestamp: (bytes) => {
      const { body, common } = open(bytes, 'Timestamp')
      return { ...common, snapshot: factsIn(objectIn(body, 'meta'), 'snapshot') }
    },
    readSnapshot: (bytes) => {
      const { body, common } = open(bytes, 'Snapshot')
      const files = objectIn(body, 'meta')
      return { ...common, files: new Map([...files.keys()].map((name) => [name, factsIn(files, name)])) }
    },
    readTargets: (bytes, role) => {
      const { body, common } = open(bytes, 'Targets')
      const targets = objectIn(body, 'targets')
      return {
        ...common,
        targets: new Map([...targets.keys()].map((name) => [name, readTarget(targets, name)])),
        delegations: readDelegations(body, role),
      }
    },
  }
}
