// The encrypted files of one zone in an operator's directory: the zone's key, and its sealed values.
//
// A secret has up to three values: `current`, `next` during a rotation, and `former` for a rollback. The signed
// metadata names each by its `facts`, which are its digest and its length. The rescue key is a spare key of the
// operators.

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { equalBytes, formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { KeyWrapper } from '@leastwise/identity/ports.ts'
import { systemFiles } from '@leastwise/mtls/key-file/files.ts'
import { TrustError } from '../../errors.ts'
import type { SealedFile, SignedSecret, SignedZone } from '../../sealed/sealed-targets.ts'
import { createFolder, removePath, replaceFile, throwWriteFailure } from '../publications/publisher-files.ts'
import { readBounded } from '../sources/bounded-read.ts'
import { type AgeKey, parseIdentity } from './age.ts'

/**
 * The files of one zone in an operator's directory. A new key or value is saved under a separate name before its
 * publication, and replaces another file only afterwards. So an interruption loses nothing.
 */
export interface ZoneFiles {
  readonly saveKey: (key: AgeKey) => Promise<void>
  /** Returns the identity of the zone key, or null if it is not here or the wrapper does not open it. */
  readonly findKey: (zone: Pick<SignedZone, 'recipient'>) => Promise<string | null>
  readonly saveValue: (name: string, file: Uint8Array) => Promise<SealedFile>
  readonly findValue: (name: string, facts: SealedFile) => Promise<Uint8Array | null>
  /**
   * Like `findValue`, but the file must exist.
   *
   * @throws {@link TrustError} `SEALED_FILE_MISSING`
   */
  readonly readValue: (name: string, facts: SealedFile) => Promise<Uint8Array>
  /** Gives the published files their final names, and removes the other files of these secrets. */
  readonly settle: (zone: SignedZone, secrets: Iterable<readonly [string, SignedSecret]>) => Promise<void>
}

const MAX_KEY_FILE_BYTES = 64 * 1024

/**
 * The file endings of a secret's values. A value can move from `current` to `former`, or from `next` to
 * `current`. In this order, each file is copied before another one replaces it.
 */
const ENDINGS = [
  ['former', '.age.former'],
  ['current', '.age'],
  ['next', '.age.next'],
] as const
/**
 * Matches a value that was saved before its publication, or the temporary file of an interrupted `replaceFile`. Each of
 * the two groups is the name of the secret.
 */
const LEFTOVER_FILE = /^(?:([^.].*)\.age\.[0-9a-f]{64}|\.(.+)\.age(?:\.\w+)?\.[0-9a-f]{16})$/

const sha256Of = (file: Uint8Array): string => formatHex(systemDigest.sha256(file))

async function readIfSame(path: string, { length, sha256 }: SealedFile): Promise<Uint8Array | null> {
  const file = await readBounded(path, length)
  return file !== null && sha256Of(file) === sha256 ? file : null
}

/**
 * Saves the zone key's copy for the rescue key. The replaced copy is kept, because some values may still be sealed for
 * it: after an interruption, or in a directory from an older backup.
 */
async function saveRescueCopy(path: string, copy: Uint8Array): Promise<void> {
  const before = await readBounded(path, MAX_KEY_FILE_BYTES)
  if (before !== null && equalBytes(before, copy)) return
  if (before !== null) await replaceFile(`${path}.former`, before)
  await replaceFile(path, copy)
}

export function openZoneFiles(directory: string, zone: string, wrapper: KeyWrapper): ZoneFiles {
  const sealed = join(directory, 'sealed')
  const values = join(sealed, zone)
  const keyPath = (recipient: string): string => join(directory, 'keys', `${zone}.${encodeURIComponent(recipient)}.key`)
  const makeDirectories = async (): Promise<void> => {
    const isNew = await createFolder(values, 0o700)
    if (!isNew) return
    for (const parent of [sealed, directory]) await systemFiles.syncDirectory(parent).catch(throwWriteFailure)
  }
  const findValue: ZoneFiles['findValue'] = async (name, facts) => {
    for (const ending of [...ENDINGS.map(([, each]) => each), `.age.${facts.sha256}`]) {
      const file = await readIfSame(join(values, name + ending), facts)
      if (file !== null) return file
    }
    return null
  }
  /** Returns false if the current value is not here. The other files of the secret are then left alone. */
  const settleSecret = async (name: string, secret: SignedSecret): Promise<boolean> => {
    if ((await findValue(name, secret.current)) === null) return false
    for (const [slot, ending] of ENDINGS) {
      const [facts, path] = [secret[slot], join(values, name + ending)]
      // Nothing is copied for an empty slot, or if the right file is in its place already.
      const file = facts === undefined || (await readIfSame(path, facts)) !== null ? null : await findValue(name, facts)
      if (file !== null) await replaceFile(path, file)
    }
    for (const [slot, ending] of ENDINGS) if (secret[slot] === undefined) await removePath(join(values, name + ending))
    return true
  }
  return {
    saveKey: async ({ identity, recipient }) => {
      await replaceFile(keyPath(recipient), await wrapper.wrap(new TextEncoder().encode(`${identity}\n`)))
    },
    findKey: async ({ recipient }) => {
      const wrapped = await readBounded(keyPath(recipient), MAX_KEY_FILE_BYTES)
      const text = wrapped === null ? null : await wrapper.unwrap(wrapped)
      const key = text === null ? null : await parseIdentity(new TextDecoder().decode(text).trim())
      return key?.recipient === recipient ? key.identity : null
    },
    saveValue: async (name, file) => {
      const sha256 = sha256Of(file)
      await makeDirectories()
      await replaceFile(join(values, `${name}.age.${sha256}`), file)
      return { sha256, length: file.length }
    },
    findValue,
    readValue: async (name, facts) => {
      const file = await findValue(name, facts)
      if (file !== null) return file
      throw new TrustError(
        'SEALED_FILE_MISSING',
        `the directory sealed/${zone} lacks a signed value of ${name}; restore that directory, seal the value again, or revoke sealed/${zone}/${name}`,
      )
    },
    settle: async ({ rescue }, secrets) => {
      await makeDirectories()
      await saveRescueCopy(join(sealed, `${zone}.age`), new TextEncoder().encode(rescue.key))
      const settled = new Set<string>()
      for (const [name, secret] of secrets) if (await settleSecret(name, secret)) settled.add(name)
      // This removes the leftovers of the settled secrets. Any other file gives the name '', which no secret has.
      for (const file of await readdir(values)) {
        const [, unpublished, interrupted = ''] = LEFTOVER_FILE.exec(file) ?? []
        if (settled.has(unpublished ?? interrupted)) await removePath(join(values, file))
      }
    },
  }
}
