import { createHash, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { systemDigest } from 'leastwise/tokens/node'
import {
  createTrust,
  type MetadataSource,
  type Repository,
  type Rule,
  type TrustMemory,
  type TrustParts,
} from '../../../blocks/trust/src/index.ts'

import { systemKeys } from '../../../blocks/trust/src/node/checking/system-keys.ts'

export const NOW: number = Date.UTC(2026, 0, 1)
export const DAY: number = 24 * 3_600_000

export type DialectName = 'tuf' | 'notary'
type Body = Record<string, unknown>

/** As the formats want it signed: sorted members, no white space. Only for texts of ordinary letters and line breaks. */
export function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical).join(',')}]`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  const members = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1))
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${canonical(member)}`).join(',')}}`
}

const sha256 = (data: string | Uint8Array): Buffer => createHash('sha256').update(data).digest()

/** A signer of a test, with its key as each dialect writes it. */
export interface TestKey {
  readonly id: string
  readonly written: Body
  readonly sign: (text: string) => Body
}

export function createKey(dialect: DialectName): TestKey {
  const pair = generateKeyPairSync('ed25519')
  return keyOf(dialect, pair)
}

export function keyOf(
  dialect: DialectName,
  { privateKey, publicKey }: { readonly privateKey: KeyObject; readonly publicKey: KeyObject },
): TestKey {
  const raw = publicKey.export({ format: 'der', type: 'spki' }).subarray(-32)
  const written =
    dialect === 'tuf'
      ? { keytype: 'ed25519', scheme: 'ed25519', keyval: { public: raw.toString('hex') } }
      : { keytype: 'ed25519', keyval: { private: null, public: raw.toString('base64') } }
  const id = sha256(canonical(written)).toString('hex')
  return {
    id,
    written,
    sign: (text) => {
      const signature = sign(null, Buffer.from(text), privateKey)
      return dialect === 'tuf'
        ? { keyid: id, sig: signature.toString('hex') }
        : { keyid: id, method: 'eddsa', sig: signature.toString('base64') }
    },
  }
}

export interface TestRole {
  keys: readonly TestKey[]
  threshold: number
  /** The keys that actually sign. Default: the role's own keys. */
  signers?: readonly TestKey[]
  version: number
  expires: number
}

export interface TestDelegation extends TestRole {
  name: string
  paths: readonly string[]
  terminating?: boolean
  targets: Record<string, { readonly text: string; readonly custom?: unknown }>
  delegations?: TestDelegation[]
}

/** A repository that a test publishes, honest until the test changes it. */
export interface Forge {
  readonly dialect: DialectName
  readonly root: TestRole
  readonly timestamp: TestRole
  readonly snapshot: TestRole
  readonly targets: TestDelegation
  /** Changes what is signed of a role, before it is signed. */
  readonly edits: Map<string, (body: Body) => void>
  /** Changes the file of a role after it was signed. */
  readonly damage: Map<string, (text: string) => string>
  /** What lies at the source. */
  readonly files: Map<string, string>
  /** Rewrites every file. */
  readonly publish: () => void
  /** The first root, as operators hand it over. */
  readonly pinned: () => Uint8Array
  readonly parts: TrustParts & { clock: number; readonly asked: string[]; kept: Uint8Array | null }
}

export function forge(dialect: DialectName): Forge {
  const tuf = dialect === 'tuf'
  const role = (): TestRole => ({ keys: [createKey(dialect)], threshold: 1, version: 1, expires: NOW + 30 * DAY })
  const files = new Map<string, string>()
  const edits: Forge['edits'] = new Map()
  const damage: Forge['damage'] = new Map()
  const ending = tuf ? '.json' : ''
  const expiry = (at: number): string =>
    tuf
      ? new Date(at).toISOString().replace('.000', '')
      : new Date(at).toISOString().replace('.000Z', '.123456789+00:00')
  const hashes = (text: string): Body => ({ sha256: sha256(text).toString(tuf ? 'hex' : 'base64') })

  const write = (
    name: string,
    type: string,
    { version, expires, keys, signers = keys }: TestRole,
    rest: Body,
  ): string => {
    const body: Body = {
      _type: tuf ? type.toLowerCase() : type,
      ...(tuf ? { spec_version: '1.0.31' } : {}),
      version,
      expires: expiry(expires),
      ...rest,
    }
    edits.get(name)?.(body)
    const text = canonical(body)
    const file = canonical({ signatures: signers.map((key) => key.sign(text.replaceAll('\\n', '\n'))), signed: body })
    return damage.get(name)?.(file) ?? file
  }
  const keysOf = (roles: readonly TestRole[]): Body =>
    Object.fromEntries(roles.flatMap(({ keys }) => keys.map(({ id, written }) => [id, written])))
  const listed = ({ keys, threshold }: TestRole): Body => ({ keyids: keys.map(({ id }) => id), threshold })

  const made: Forge = {
    ...{ dialect, root: role(), timestamp: role(), snapshot: role(), files, edits, damage },
    targets: { ...role(), name: 'targets', paths: [], targets: { greet: { text: 'hello' } } },
    publish: () => {
      const { root, timestamp, snapshot, targets } = made
      const rootText = write('root', 'Root', root, {
        consistent_snapshot: false,
        keys: keysOf([root, timestamp, snapshot, targets]),
        roles: {
          root: listed(root),
          timestamp: listed(timestamp),
          snapshot: listed(snapshot),
          targets: listed(targets),
        },
      })
      files.set(`${root.version}.root.json`, rootText)
      const meta: Body = tuf ? {} : { root: { hashes: hashes(rootText), length: Buffer.byteLength(rootText) } }
      const add = (one: TestDelegation): void => {
        const delegations = one.delegations ?? []
        const text = write(one.name, 'Targets', one, {
          targets: Object.fromEntries(
            Object.entries(one.targets).map(([name, { text: content, custom }]) => [
              name,
              {
                hashes: hashes(content),
                length: Buffer.byteLength(content),
                ...(custom === undefined ? {} : { custom }),
              },
            ]),
          ),
          delegations: {
            keys: keysOf(delegations),
            roles: delegations.map((next) => ({
              ...listed(next),
              ...{ name: next.name, paths: next.paths },
              ...(tuf ? { terminating: next.terminating ?? false } : {}),
            })),
          },
        })
        files.set(`${tuf ? encodeURIComponent(one.name) : one.name}.json`, text)
        meta[`${one.name}${ending}`] = {
          ...(tuf ? { version: one.version } : {}),
          ...{ hashes: hashes(text), length: Buffer.byteLength(text) },
        }
        for (const next of delegations) add(next)
      }
      add(targets)
      const snapshotText = write('snapshot', 'Snapshot', snapshot, { meta })
      files.set('snapshot.json', snapshotText)
      const facts = { hashes: hashes(snapshotText), length: Buffer.byteLength(snapshotText) }
      files.set(
        'timestamp.json',
        write('timestamp', 'Timestamp', timestamp, {
          meta: { [`snapshot${ending}`]: { ...(tuf ? { version: snapshot.version } : {}), ...facts } },
        }),
      )
    },
    pinned: () => Buffer.from(files.get('1.root.json')!),
    parts: partsFor(dialect, files),
  }
  made.publish()
  return made
}

/** Returns a verified repository with this policy, in which `targets` has signed the text `hello` under each name. */
export async function repositoryWithRules(rules: readonly Rule[], signed: readonly string[] = []): Promise<Repository> {
  const made = forge('tuf')
  made.targets.targets = {
    ...Object.fromEntries(signed.map((name) => [name, { text: 'hello' }])),
    policy: { text: '', custom: { leastwise: { rules } } },
  }
  made.publish()
  return await (await createTrust(made.pinned(), made.parts)).refresh()
}

function partsFor(dialect: DialectName, files: ReadonlyMap<string, string>): Forge['parts'] {
  const asked: string[] = []
  const source: MetadataSource = {
    fetch: async (name, maxBytes) => {
      asked.push(name)
      const text = files.get(name)
      return text === undefined ? null : new Uint8Array(Buffer.from(text).subarray(0, maxBytes + 1))
    },
  }
  const memory: TrustMemory = {
    load: async () => parts.kept,
    save: async (bytes) => {
      parts.kept = bytes
    },
  }
  const parts: Forge['parts'] = {
    ...{ dialect, digest: systemDigest, keys: systemKeys },
    ...{ source, memory, asked, clock: NOW, kept: null },
    now: () => parts.clock,
  }
  // `createTrust` refuses enumerable fields that it does not know.
  for (const name of ['asked', 'clock', 'kept']) Object.defineProperty(parts, name, { enumerable: false })
  return parts
}
