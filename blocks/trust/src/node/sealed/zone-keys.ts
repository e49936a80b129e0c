// The publisher's calls for the key of a zone. Each reader has an encrypted copy of that key, so the removal of a
// reader needs a new key.
//
// In age, an identity is a private key, and a recipient is a public key. The rescue key is a spare key of the
// operators, which also gets a copy. A secret with `sealedFor` is lost: its values are still sealed for that former
// zone key.
//
// A secret has up to three values: `current`, `next` during a rotation, and `former` for a rollback.
//
// The second argument of `publish` names one secret. It is `undefined` here, so all files of the zone may change.

import { BOOLEAN, checkArgument, formatHex, optional, readOptions, STRING } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { TrustError } from '../../errors.ts'
import {
  findZone,
  type SealedFile,
  type SignedSecret,
  type SignedZone,
  secretsOfZone,
  type ZoneKeyCopy,
} from '../../sealed/sealed-targets.ts'
import type { Publication } from '../publications/publication.ts'
import { type AgeKey, createAgeKey, decrypt, encrypt, encryptIdentity, isRecipient } from './age.ts'
import { formatReaderKey } from './reader-key.ts'
import type { Sealer } from './sealer-types.ts'
import { checkNamed } from './sealing-options.ts'
import { type PublishChanges, requireZone, type TargetChange, toSecretTarget, toZoneTarget } from './target-changes.ts'
import type { ZoneFiles } from './zone-files.ts'

const ZONE_OPTIONS = { zone: STRING, rescue: optional(STRING), replace: optional(BOOLEAN), newKey: optional(BOOLEAN) }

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

/**
 * Seals the valid values of secrets for `recipient`, and drops the values that were kept for a rollback. If a file or
 * its zone key is missing, the secret is marked as lost. An error in that case would keep a stolen reader key valid.
 */
async function sealAgain(
  { zone, recipient }: { readonly zone: string; readonly recipient: string },
  secrets: Iterable<readonly [string, SignedSecret]>,
  formerRecipient: string,
  files: ZoneFiles,
): Promise<readonly TargetChange[]> {
  /** The identities of the former zone keys, by recipient. Null stands for a key that is not here. */
  const keys = new Map<string, string | null>()
  const changes: TargetChange[] = []
  for (const [name, { former: _, sealedFor = formerRecipient, ...secret }] of secrets) {
    if (!keys.has(sealedFor)) keys.set(sealedFor, await files.findKey({ recipient: sealedFor }))
    /** Returns null if the file or its key is missing. */
    const sealFileAgain = async (facts: SealedFile): Promise<SealedFile | null> => {
      const identity = keys.get(sealedFor) ?? null
      const file = await files.findValue(name, facts)
      if (identity === null || file === null) return null
      const value = await decrypt(identity, file)
      const newFile = await encrypt(recipient, value).finally(() => value.fill(0))
      return await files.saveValue(name, newFile)
    }
    const current = await sealFileAgain(secret.current)
    const next = secret.next && (await sealFileAgain(secret.next))
    const isLost = current === null || next === null
    const kept: SignedSecret = isLost
      ? { ...secret, sealedFor }
      : { ...secret, current, ...(next === undefined ? {} : { next }) }
    // A holder of the former zone key could read these values. They count as exposed until they are replaced.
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
  // A new zone has no former key, and no secret that would need one.
  const secrets = secretsOfZone(metadata, zone)
  const formerRecipient = findZone(metadata, zone)?.recipient ?? ''
  const changes = await sealAgain({ zone, recipient: key.recipient }, secrets, formerRecipient, files)
  onNewKey(key)
  const readers = new Map<string, ZoneKeyCopy>()
  for (const [name, { recipient }] of wanted.readers) readers.set(name, await copyFor(recipient, key.identity))
  const rescue = await copyFor(wanted.rescue, key.identity)
  return [toZoneTarget(zone, { ...wanted, recipient: key.recipient, rescue, readers }), ...changes]
}

/** Returns the calls that change the key of a zone, or its readers. */
export function createZoneKeyCalls(
  publish: PublishChanges,
  saveWhenSigned: (save: () => Promise<void>) => void,
): Pick<Sealer, 'addReader' | 'createZone' | 'removeReader'> {
  /** Returns the last argument of `replaceZoneKey`. The new key is saved only when its change has been signed. */
  const forNewKey = (files: ZoneFiles): Parameters<typeof replaceZoneKey>[3] => ({
    files,
    onNewKey: (key) => {
      saveWhenSigned(async () => {
        await files.saveKey(key)
      })
    },
  })

  return {
    // - A new zone gets its first key.
    // - With the same rescue key, nothing changes, unless `newKey` asks for a new zone key.
    // - Another rescue key needs `replace`. The zone then gets a new key, because the former rescue key has a copy.
    createZone: async (givenOptions) => {
      const options = readOptions('createZone', givenOptions, ZONE_OPTIONS)
      const { zone, newKey = false } = options
      // Only with `newKey` may the rescue key be left out. The zone then keeps its present one.
      if (!newKey) checkArgument('createZone', 'rescue', options.rescue, STRING)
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
      const { zone, name } = checkNamed('addReader', options, {})
      const key = await createAgeKey()
      /** The SHA-256 of the operators' `root.json`. The reader key includes it, so its node knows whom to trust. */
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
      const { zone, name } = checkNamed('removeReader', options, {})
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
        // A repeated removal tries again to seal the lost secrets. Each has `sealedFor`, so it needs no former
        // recipient.
        const lost = [...secretsOfZone(published.top.metadata, zone)].filter(([, one]) => one.sealedFor !== undefined)
        if (signed.removed === name) return await sealAgain({ zone, recipient: signed.recipient }, lost, '', files)
        throw new TrustError(
          'NAME_INVALID',
          'the zone has no reader of this name; publisher.status() lists its readers',
        )
      })
    },
  }
}
