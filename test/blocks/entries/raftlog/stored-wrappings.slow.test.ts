import { subtle } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as nodeParts from 'leastwise/raftlog/node/parts'
import * as parts from 'leastwise/raftlog/parts'
import * as web from 'leastwise/raftlog/web'
import { afterAll, describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { createBlockWrapper, openBox } from '../../../../blocks/storage/src/block/aes-box.ts'
import { startPlugIn } from '../../external/kms/keepers-plug-in.ts'

const stored = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../../vectors/raftlog/keepers/wrapped-0.6.json'), 'utf8'),
) as {
  readonly key: string
  readonly unlockKey: string
  readonly passphrase: string
  readonly ageIdentities: readonly string[]
  readonly samples: Readonly<Record<string, { readonly id: string; readonly wrapped: string }>>
  readonly block: string
}
const { passphrase, samples } = stored
const unlockKey = Buffer.from(stored.unlockKey, 'hex')
const plugIn = await startPlugIn()
afterAll(plugIn.close)

const aes = {
  subtle,
  name: 'sample',
  key: await subtle.importKey('raw', unlockKey, 'AES-GCM', false, ['encrypt', 'decrypt']),
}
const byUnlockKey = [parts.unlockKeyWrapper, parts.derivedKeyWrapper].map((make) =>
  make(unlockKey, nodeParts.systemRandom),
)
const byAge = [nodeParts.ageWrapper({ identities: stored.ageIdentities })]

/** The wrappers that must open each sample. */
const READERS: Readonly<Record<string, readonly parts.KeyWrapper[]>> = {
  clearWrapper: [parts.clearWrapper],
  'clearWrapper of identity': [clearWrapper],
  unlockKeyWrapper: byUnlockKey,
  derivedKeyWrapper: byUnlockKey,
  passphraseWrapper: [nodeParts.passphraseWrapper(passphrase)],
  webCryptoWrapper: [nodeParts.webCryptoWrapper(aes), web.webCryptoWrapper(aes)],
  kmsWrapper: [nodeParts.kmsWrapper({ socketPath: plugIn.socketPath, name: 'sample' })],
  'ageWrapper with a recipient': byAge,
  'ageWrapper with a post-quantum recipient': byAge,
  'ageWrapper with a passphrase': [nodeParts.ageWrapper({ passphrase })],
  anyOf: [parts.anyOf([byUnlockKey[0]!, nodeParts.webCryptoWrapper(aes)])],
}

describe('a key that release 0.6.0 has wrapped', () => {
  it.each(Object.entries(samples))('is unwrapped, by a wrapper with the same id: %s', async (name, { id, wrapped }) => {
    for (const reader of READERS[name]!) {
      const key = await reader.unwrap(new Uint8Array(Buffer.from(wrapped, 'base64')))
      expect([reader.id, Buffer.from(key ?? []).toString('hex')]).toEqual([id, stored.key])
    }
  })

  it('is unwrapped by the wrapper of a block, and decrypts its first record', async () => {
    const [header = '', record = ''] = stored.block.split('\n')
    const key = await createBlockWrapper(unlockKey, 'tokens').unwrap(Buffer.from(header.split(' ').at(-1)!, 'base64'))
    expect(JSON.parse(openBox(key!, Buffer.from(record, 'base64'), `${header} 0`)!.toString())).toBeInstanceOf(Array)
  })

  it('is stored for each exported key wrapper', () => {
    const names = Object.keys({ ...parts, ...nodeParts, ...web }).filter((name) => /^[a-z]\w*Wrapper$/.test(name))
    const sampled = Object.keys(samples).map((name) => name.split(' ')[0])
    expect(names.filter((name) => !sampled.includes(name))).toEqual([])
  })
})
