import { checkOptions, equalBytes, formatHex, OPTION_TYPES } from '@leastwise/base'
import { type KeyWrapper, parseZone } from '@leastwise/identity'
import { systemDigest } from '@leastwise/identity/node'
import { customOf } from '../../admit/statement.ts'
import { TrustError } from '../../errors.ts'
import { withTargets } from '../../publish/bodies.ts'
import {
  findSecret,
  findZone,
  isSealingTarget,
  type SealedFile,
  type SignedSecret,
  type SignedZone,
  secretsOfZone,
  secretTargetName,
  type ZoneKeyCopy,
  zoneTargetName,
} from '../../sealed/sealed-targets.ts'
import type { Edits } from '../edition.ts'
import type { Publication } from '../publication.ts'
import { listOf, TOP } from '../published-lists.ts'
import { factsOf } from '../work-to-sign.ts'
import { type AgeKey, createAgeKey, decrypt, encrypt, encryptIdentity, isRecipient } from './age.ts'
import { formatReaderKey } from './reader-key.ts'
import type { SealedName, Sealer } from './sealer-types.ts'
import { openZoneFiles, type ZoneFiles } from './zone-files.ts'

/** What a sealer needs of its publisher. Each call waits for its turn. */
interface SealerParts {
  readonly directory: string
  readonly wrapper: KeyWrapper
  readonly change: (edit: (published: Publication) => Promise<Edits>) => Promise<unknown>
  readonly whenPublished: <Value>(work: (published: Publication, hasDraft: boolean) => Promise<Value>) => Promise<Value>
  /** Runs `save` when the change is signed, and before it is published. */
  readonly saveWhenSigned: (save: () => Promise<void>) => void
}

type TargetChange = readonly [name: string, target: object]

/** The largest secret, less the 312 bytes that age adds to it. */
// Limit (Secrets and tasks): value of a sealed secret | 1 to $ | `SEALED_VALUE_SIZE`
const MAX_SEALED_VALUE_BYTES = 511_687

/** The rule for the names of secrets. Readers follow it, too. */
const NAME = /^[a-z0-9](?:[a-z0-9._-]{0,62}[a-z0-9])?$/i

const TYPES = {
  ...OPTION_TYPES,
  'true or false': (value: unknown): boolean => typeof value === 'boolean',
  "'former' or 'new'": (value: unknown): boolean => value === 'former' || value === 'new',
}

/** Validates the options of a call, and returns them with the name in lower case. */
function checkNamed<Options extends SealedName>(
  call: string,
  options: Options,
  more: Readonly<Record<string, keyof typeof TYPES | `${keyof typeof TYPES}?`>> = {},
): Options {
  checkOptions<SealedName, keyof typeof TYPES>(call, options, { zone: 'a string', name: 'a string', ...more }, TYPES)
  if (NAME.test(options.name)) return { ...options, name: options.name.toLowerCase() }
  throw new TrustError(
    'NAME_INVALID',
    'the name has 1 to 64 letters, digits, dots, dashes and underscores, with a letter or digit at both ends; choose another',
  )
}

function toZoneTarget(zone: string, { readers, ...content }: SignedZone): TargetChange {
  const custom = customOf({ kind: 'zone', ...content, readers: Object.fromEntries(readers) })
  return [zoneTargetName(zone), { custom, ...factsOf(custom) }]
}

function toSecretTarget(zone: string, name: string, { current, exposed, ...others }: SignedSecret): TargetChange {
  const digests = [current, others.next, others.former].map((file) => file?.sha256)
  const custom = customOf({ kind: 'sealed', ...others, exposed: exposed.filter((one) => digests.includes(one)) })
  return [secretTargetName(zone, name), { custom, length: current.length, hashes: { sha256: current.sha256 } }]
}

function requireZone({ top }: Publication, zone: string): SignedZone {
  const signed = findZone(top.metadata, zone)
  if (signed !== null) return signed
  throw new TrustError('ZONE_UNKNOWN', `the zone ${zone} has no key; run: trust zone DIR ${zone} --rescue KEY`)
}

async function requireZoneKey(files: ZoneFiles, zone: SignedZone): Promise<string> {
  const identity = await files.findKey(zone)
  if (identity !== null) return identity
  throw new TrustError(
    'SEALED_FILE_MISSING',
    'the zone key is not in the directory keys, or the passphrase does not open it; give the passphrase, or ask the operator who made the key',
  )
}

const copyFor = async (recipient: string, identity: string): Promise<ZoneKeyCopy> => ({
  recipient,
  key: await encryptIdentity(recipient, identity),
})

const spellingOf = ({ spelling }: Pick<SignedSecret, 'spelling'>): Pick<SignedSecret, 'spelling'> =>
  spelling === undefined ? {} : { spelling }

/**
 * Seals the valid values of secrets for `recipient`. If a file or its zone key is missing, the secret is marked as lost.
 * That must not keep a stolen reader key valid.
 */
async function sealAgain(
  { zone, recipient }: { readonly zone: string; readonly recipient: string },
  secrets: Iterable<readonly [string, SignedSecret]>,
  formerRecipient: string,
  files: ZoneFiles,
): Promise<readonly TargetChange[]> {
  const keys = new Map<string, string | null>()
  const changes: TargetChange[] = []
  for (const [name, { former: _, sealedFor = formerRecipient, ...secret }] of secrets) {
    if (!keys.has(sealedFor)) keys.set(sealedFor, await files.findKey({ recipient: sealedFor }))
    const convert = async (facts: SealedFile): Promise<SealedFile | null> => {
      const [identity = null, file] = [keys.get(sealedFor), await files.findValue(name, facts)]
      if (identity === null || file === null) return null
      const value = await decrypt(identity, file)
      return await files.saveValue(name, await encrypt(recipient, value).finally(() => value.fill(0)))
    }
    const [current, next] = [await convert(secret.current), secret.next && (await convert(secret.next))]
    const kept: SignedSecret =
      current === null || next === null
        ? { ...secret, sealedFor }
        : { ...secret, current, ...(next === undefined ? {} : { next }) }
    const exposed = [kept.current, kept.next ?? []].flat().map(({ sha256 }) => sha256)
    changes.push(toSecretTarget(zone, name, { ...kept, exposed }))
  }
  return changes
}

/**
 * Makes a new zone key with copies for the recipients of `wanted`, and seals each value of the zone for the new key.
 */
async function replaceZoneKey(
  zone: string,
  wanted: Pick<SignedZone, 'readers' | 'removed'> & { readonly rescue: string },
  { top: { metadata } }: Publication,
  { files, onNewKey }: { readonly files: ZoneFiles; readonly onNewKey: (key: AgeKey) => void },
): Promise<readonly TargetChange[]> {
  const key = await createAgeKey()
  const [secrets, former] = [secretsOfZone(metadata, zone), findZone(metadata, zone)?.recipient ?? '']
  const changes = await sealAgain({ zone, recipient: key.recipient }, secrets, former, files)
  onNewKey(key)
  const readers = new Map<string, ZoneKeyCopy>()
  for (const [name, { recipient }] of wanted.readers) readers.set(name, await copyFor(recipient, key.identity))
  const rescue = await copyFor(wanted.rescue, key.identity)
  return [toZoneTarget(zone, { ...wanted, recipient: key.recipient, rescue, readers }), ...changes]
}

/** Returns the file of a secret's current value if it holds `value`. Without the zone key, the result is null. */
async function findSameFile(files: ZoneFiles, zone: SignedZone, name: string, facts: SealedFile, value: Uint8Array) {
  const [file, identity] = [await files.findValue(name, facts), await files.findKey(zone)]
  if (file === null || identity === null) return null
  const opened = await decrypt(identity, file)
  const isSame = equalBytes(opened, value)
  opened.fill(0)
  return isSame ? file : null
}

export function createSealer({ directory, wrapper, change, whenPublished, saveWhenSigned }: SealerParts): Sealer {
  const filesOf = (zone: string): ZoneFiles => openZoneFiles(directory, parseZone(zone), wrapper)

  const forNewKey = (files: ZoneFiles): Parameters<typeof replaceZoneKey>[3] => ({
    files,
    onNewKey: (key) => {
      saveWhenSigned(async () => {
        await files.saveKey(key)
      })
    },
  })

  /** Settles the files of one secret, or of all secrets of a zone. The files of a draft keep their temporary names. */
  const settle = async (zone: string, name?: string): Promise<void> => {
    await whenPublished(async (published, hasDraft) => {
      if (hasDraft) return
      const secrets = [...secretsOfZone(published.top.metadata, zone)].filter(([each]) => (name ?? each) === each)
      await filesOf(zone).settle(requireZone(published, zone), secrets)
    })
  }

  /** Publishes the changes that `plan` returns. Without changes, only the timestamp is renewed. */
  const publish = async (
    zone: string,
    name: string | undefined,
    plan: (published: Publication, files: ZoneFiles) => Promise<readonly TargetChange[]> | readonly TargetChange[],
  ): Promise<void> => {
    const files = filesOf(zone)
    await change(async (published) => {
      const changes = await plan(published, files)
      const { targets } = published.top.metadata
      const [taken] = changes.find(([each]) => targets.has(each) && !isSealingTarget(targets.get(each))) ?? []
      if (taken !== undefined)
        throw new TrustError('NAME_INVALID', `signed work has the name ${taken}; revoke it first`)
      return new Map(changes.length === 0 ? [] : [[TOP, withTargets(listOf(published, TOP), changes)]])
    })
    await settle(zone, name)
  }

  return {
    createZone: async (options) => {
      const types = {
        zone: 'a string',
        rescue: 'a string',
        replace: 'true or false?',
        newKey: 'true or false?',
      } as const
      checkOptions(
        'createZone',
        options,
        (options as typeof options | undefined)?.newKey === true ? { ...types, rescue: 'a string?' } : types,
        TYPES,
      )
      const { zone, newKey = false } = options
      const given = options.rescue?.trim()
      if (given !== undefined && !(await isRecipient(given)))
        throw new TrustError('KEY_INVALID', 'the rescue key is not a public key of age; give what age-keygen -y prints')
      await publish(zone, undefined, async (published, files) => {
        const before = findZone(published.top.metadata, zone)
        const rescue = given ?? requireZone(published, zone).rescue.recipient
        const hasSameRescue = before?.rescue.recipient === rescue
        if (hasSameRescue && !newKey) return []
        if (before !== null && !hasSameRescue && options.replace !== true)
          throw new TrustError('STATE_EXISTS', 'the zone has another rescue key; to change it, give the option replace')
        return await replaceZoneKey(
          zone,
          { readers: before?.readers ?? new Map(), rescue },
          published,
          forNewKey(files),
        )
      })
    },
    addReader: async (options) => {
      const { zone, name } = checkNamed('addReader', options)
      const key = await createAgeKey()
      let root = ''
      await publish(zone, undefined, async (published, files) => {
        const signed = requireZone(published, zone)
        if (signed.readers.has(name))
          throw new TrustError('NAME_INVALID', 'the zone has a reader of this name; choose another name, or remove it')
        root = formatHex(systemDigest.sha256(published.root.bytes))
        const copy = await copyFor(key.recipient, await requireZoneKey(files, signed))
        return [toZoneTarget(zone, { ...signed, readers: new Map(signed.readers).set(name, copy) })]
      })
      return formatReaderKey(zone, root, key.identity)
    },
    removeReader: async (options) => {
      const { zone, name } = checkNamed('removeReader', options)
      await publish(zone, undefined, async (published, files) => {
        const signed = requireZone(published, zone)
        const readers = new Map(signed.readers)
        if (readers.delete(name))
          return await replaceZoneKey(
            zone,
            { readers, rescue: signed.rescue.recipient, removed: name },
            published,
            forNewKey(files),
          )
        const lost = [...secretsOfZone(published.top.metadata, zone)].filter(([, one]) => one.sealedFor !== undefined)
        if (signed.removed === name) return await sealAgain({ zone, recipient: signed.recipient }, lost, '', files)
        throw new TrustError('NAME_INVALID', 'the zone has no reader of this name; trust status lists its readers')
      })
    },
    seal: async (options) => {
      const { zone, name, next } = checkNamed('seal', options, { value: 'a string or bytes', next: 'true or false?' })
      if (options.value.length === 0 || Buffer.byteLength(options.value) > MAX_SEALED_VALUE_BYTES)
        throw new TrustError(
          'SEALED_VALUE_SIZE',
          `a sealed value has 1 to ${MAX_SEALED_VALUE_BYTES} bytes; give a value of that size`,
        )
      const value = typeof options.value === 'string' ? new TextEncoder().encode(options.value) : options.value
      let file: Uint8Array = new Uint8Array()
      await publish(zone, name, async (published, files) => {
        const [signed, found] = [requireZone(published, zone), findSecret(published.top.metadata, zone, name)]
        const before = found?.sealedFor === undefined ? found : null
        const spelled = options.name === name ? {} : { spelling: options.name }
        const same = before === null ? null : await findSameFile(files, signed, name, before.current, value)
        if (next === true && (before === null || same !== null))
          throw new TrustError(
            'NAME_INVALID',
            'a rotation needs a sealed secret of this name, and another value for it',
          )
        file = same ?? (await encrypt(signed.recipient, value))
        if (before !== null && same !== null && before.next === undefined) {
          const { spelling, ...rest } = before
          return spelling === spelled.spelling ? [] : [toSecretTarget(zone, name, { ...rest, ...spelled })]
        }
        const facts = await files.saveValue(name, file)
        if (before === null) return [toSecretTarget(zone, name, { current: facts, exposed: [], ...spelled })]
        if (next === true) return [toSecretTarget(zone, name, { ...before, next: facts })]
        const former = same === null ? { former: before.current } : {}
        return [toSecretTarget(zone, name, { current: facts, ...former, exposed: before.exposed, ...spelled })]
      })
      return file
    },
    endRotation: async (options) => {
      const { zone, name, keep } = checkNamed('endRotation', options, { keep: "'former' or 'new'" })
      await publish(zone, name, (published) => {
        const { next, ...before } = findSecret(published.top.metadata, zone, name) ?? {}
        if (!('current' in before)) throw new TrustError('NAME_INVALID', 'the zone has no sealed secret of this name')
        if (next === undefined) return []
        const { former: _, ...withoutFormer } = before
        return [toSecretTarget(zone, name, keep === 'new' ? { ...withoutFormer, current: next } : before)]
      })
    },
    rollBack: async (options) => {
      const { zone, name } = checkNamed('rollBack', options)
      let file: Uint8Array = new Uint8Array()
      await publish(zone, name, async (published, files) => {
        requireZone(published, zone)
        const before = findSecret(published.top.metadata, zone, name)
        if (before?.former === undefined)
          throw new TrustError('SEALED_FILE_MISSING', 'the secret has no former value; seal a value')
        file = await files.readValue(name, before.former)
        // The two files change places, so one of them needs a copy under a third name.
        await files.saveValue(name, file)
        const { current: former, exposed } = before
        return [toSecretTarget(zone, name, { current: before.former, former, exposed, ...spellingOf(before) })]
      })
      return file
    },
    sealedFiles: async (options) => {
      const { zone } = checkOptions('sealedFiles', options, { zone: 'a string' }, TYPES)
      const files = filesOf(zone)
      await settle(zone)
      return await whenPublished(async (published) => {
        requireZone(published, zone)
        const all = new Map<string, Uint8Array>()
        for (const [name, { current, sealedFor }] of secretsOfZone(published.top.metadata, zone))
          if (sealedFor === undefined) all.set(name, await files.readValue(name, current))
        return all
      })
    },
  }
}
