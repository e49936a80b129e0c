// The publisher's calls that seal a value for a zone, end its rotation, or roll it back. Only the readers of that zone
// can decrypt it.
//
// A signed secret names up to three encrypted files by their digests: `current`, `next` during a rotation, and `former`
// for a rollback. `exposed` lists those that a removed reader could decrypt. With `sealedFor`, the files are for a
// former key of the zone, and no reader accepts them.
//
// A name is stored in lower case. `spelling` keeps it as it was given, if it has capital letters. The `facts` of a file
// are its digest and its length.

import { BOOLEAN, equalBytes, isEmptyValue, oneOf, optional, STRING_OR_BYTES } from '@leastwise/base'
import { TrustError } from '../../errors.ts'
import { findSecret, type SealedFile, type SignedSecret, type SignedZone } from '../../sealed/sealed-targets.ts'
import { decrypt, encrypt } from './age.ts'
import type { Sealer } from './sealer-types.ts'
import { checkNamed } from './sealing-options.ts'
import { type PublishChanges, requireZone, toSecretTarget } from './target-changes.ts'
import type { ZoneFiles } from './zone-files.ts'

/** The largest secret, less the 312 bytes that age adds to it. */
// Limit: value of a sealed secret. Allowed: 1 to `MAX_SEALED_VALUE_BYTES`. Beyond it: `SEALED_VALUE_SIZE`.
const MAX_SEALED_VALUE_BYTES = 511_687

const spellingOf = ({ spelling }: Pick<SignedSecret, 'spelling'>): Pick<SignedSecret, 'spelling'> =>
  spelling === undefined ? {} : { spelling }

/** Returns the file of one of a secret's values if it holds `value`. Without the zone key, the result is null. */
async function findSameFile(files: ZoneFiles, zone: SignedZone, name: string, facts: SealedFile, value: Uint8Array) {
  const [file, identity] = [await files.findValue(name, facts), await files.findKey(zone)]
  if (file === null || identity === null) return null
  const opened = await decrypt(identity, file)
  const isSame = equalBytes(opened, value)
  opened.fill(0)
  return isSame ? file : null
}

/**
 * Says whether a new value equals one that a removed key could read. `seal` has already tried to compare it with the
 * current value, and found no match. The result is `unknown` if the current value is exposed and cannot be read here.
 */
async function findExposure(
  files: ZoneFiles,
  zone: SignedZone,
  name: string,
  { current, next, former, exposed, sealedFor }: SignedSecret,
  value: Uint8Array,
): Promise<'exposed' | 'none' | 'unknown'> {
  if (exposed.length === 0) return 'none'
  const hasKey = sealedFor === undefined && (await files.findKey(zone)) !== null
  const otherValues = [next ?? [], former ?? []].flat()
  for (const facts of hasKey ? otherValues : [])
    if (exposed.includes(facts.sha256) && (await findSameFile(files, zone, name, facts, value)) !== null)
      return 'exposed'
  // The comparison in `seal` proves a difference only if the key and the current file are both here.
  const isCompared = hasKey && (await files.findValue(name, current)) !== null
  return isCompared || !exposed.includes(current.sha256) ? 'none' : 'unknown'
}

/** Returns the calls that change which values of a secret are valid. */
export function createValueCalls(
  publish: PublishChanges,
  warn: (message: string) => void,
): Pick<Sealer, 'endRotation' | 'rollBack' | 'seal'> {
  return {
    seal: async (options) => {
      const { zone, name, next } = checkNamed('seal', options, { value: STRING_OR_BYTES, next: optional(BOOLEAN) })
      if (isEmptyValue(options.value) || Buffer.byteLength(options.value) > MAX_SEALED_VALUE_BYTES)
        throw new TrustError(
          'SEALED_VALUE_SIZE',
          `a sealed value has 1 to ${MAX_SEALED_VALUE_BYTES} bytes, and not only line ends; give such a value`,
        )
      const value = typeof options.value === 'string' ? new TextEncoder().encode(options.value) : options.value
      let file: Uint8Array = new Uint8Array()
      // The cases, in the order of the code:
      // 1. The value is unchanged, and no rotation runs. Only the spelling of the name can change.
      // 2. The secret is new. The value becomes `current`.
      // 3. The option `next` asks for a rotation. The value becomes `next`, and `current` stays.
      // 4. Otherwise the value becomes `current`, and a running rotation ends.
      await publish(zone, name, async (published, files) => {
        const signedZone = requireZone(published, zone)
        const found = findSecret(published.top.metadata, zone, name)
        // `before` is null for a new secret. A secret that is sealed for a former key counts as new.
        const before = found?.sealedFor === undefined ? found : null
        const spelled = options.name === name ? {} : { spelling: options.name }
        // `same` is the current file, if that file is known to hold the given value. Otherwise `same` is null.
        const same = before === null ? null : await findSameFile(files, signedZone, name, before.current, value)
        if (next === true && (before === null || same !== null))
          throw new TrustError(
            'NAME_INVALID',
            'a rotation needs a sealed secret of this name, and another value for it',
          )
        // Each encryption gives other bytes. So an unchanged value keeps its file, and with it its signed digest.
        file = same ?? (await encrypt(signedZone.recipient, value))
        // This is case 1. With the same spelling, there is nothing to publish.
        if (before !== null && same !== null && before.next === undefined) {
          const { spelling, ...rest } = before
          return spelling === spelled.spelling ? [] : [toSecretTarget(zone, name, { ...rest, ...spelled })]
        }
        // A value that has leaked stays exposed in its new file, although that file has another digest.
        const exposure =
          found === null || same !== null ? 'none' : await findExposure(files, signedZone, name, found, value)
        if (exposure === 'unknown')
          warn(
            `a removed key could read ${name}, and this directory cannot tell whether the new value differs; make sure of that, because publisher.status() counts it as changed`,
          )
        const facts = await files.saveValue(name, file)
        const exposed = [...(before?.exposed ?? []), ...(exposure === 'exposed' ? [facts.sha256] : [])]
        // Cases 2 to 4 follow.
        if (before === null) return [toSecretTarget(zone, name, { current: facts, exposed, ...spelled })]
        if (next === true) return [toSecretTarget(zone, name, { ...before, next: facts, exposed })]
        // A changed value keeps the old one for a rollback. An unchanged value only gets here to end a rotation.
        const former = same === null ? { former: before.current } : {}
        return [toSecretTarget(zone, name, { current: facts, ...former, exposed, ...spelled })]
      })
      return file
    },
    endRotation: async (options) => {
      const { zone, name, keep } = checkNamed('endRotation', options, { keep: oneOf('former', 'new') })
      await publish(zone, name, (published) => {
        const { next, ...before } = findSecret(published.top.metadata, zone, name) ?? {}
        if (!('current' in before)) throw new TrustError('NAME_INVALID', 'the zone has no sealed secret of this name')
        if (next === undefined) return []
        const { former: _, ...withoutFormer } = before
        return [toSecretTarget(zone, name, keep === 'new' ? { ...withoutFormer, current: next } : before)]
      })
    },
    rollBack: async (options) => {
      const { zone, name } = checkNamed('rollBack', options, {})
      let file: Uint8Array = new Uint8Array()
      await publish(zone, name, async (published, files) => {
        requireZone(published, zone)
        const before = findSecret(published.top.metadata, zone, name)
        if (before?.former === undefined)
          throw new TrustError('SEALED_FILE_MISSING', 'the secret has no former value; seal a value')
        file = await files.readValue(name, before.former)
        // The two files change places, so one would overwrite the other. `saveValue` keeps a copy of the former file
        // under a temporary name.
        await files.saveValue(name, file)
        const { current: former, exposed } = before
        return [toSecretTarget(zone, name, { current: before.former, former, exposed, ...spellingOf(before) })]
      })
      return file
    },
  }
}
