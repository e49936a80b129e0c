import { webcrypto } from 'node:crypto'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import type { KeyWrapper } from 'leastwise/raftlog/parts'
import * as web from 'leastwise/raftlog/web'
import { expect, vi } from 'vitest'
import { wrapBoundKey } from '../../../packages/raftlog/src/keys/keyring.ts'
import { startPlugIn, writeFields } from '../../blocks/external/kms/keepers-plug-in.ts'
import { encodeFrameHead } from '../../blocks/log/support/frame-head.ts'
import { wrapKeyring } from '../../packages/raftlog/support/stored-forms.ts'
import { entry, pure } from '../support/catalogue.ts'
import { signal } from '../support/cluster.ts'
import { type Host, SECRET } from '../support/entry.ts'
import { bytesOf, data, key, newPath, owner, random, suite, wrapper } from '../support/logs.ts'

const { subtle } = webcrypto
const provider = {
  subtle,
  name: 'hsm',
  key: await subtle.importKey('raw', key, 'AES-GCM', false, ['encrypt', 'decrypt']),
}
const identity = await generateIdentity()
const recipient = await identityToRecipient(identity)

const WRAPPERS: Readonly<Record<string, (host: Host) => KeyWrapper | Promise<KeyWrapper>>> = {
  'an unlock key': ({ raftlog }) => raftlog.unlockKeyWrapper(key, random),
  'a derived key': ({ raftlog }) => raftlog.derivedKeyWrapper(key, random),
  'a passphrase': ({ raftlog }) =>
    raftlog.passphraseWrapper(SECRET, { cost: { logN: 1, r: 8, p: 1 }, [raftlog.allowWeakScryptCost]: true }),
  'the second of two keys': ({ raftlog }) => raftlog.anyOf([{ ...wrapper, id: 'lost', unwrap: () => null }, wrapper]),
  age: ({ raftlog, canary }) => raftlog.ageWrapper({ recipients: [recipient], identities: [canary(identity)] }),
  'Web Crypto in Node': ({ raftlog }) => raftlog.webCryptoWrapper(provider),
  'Web Crypto elsewhere': ({ watch }) => watch({ ...web }).webCryptoWrapper(provider),
  'a KMS': async ({ raftlog }) => raftlog.kmsWrapper({ socketPath: (await startPlugIn()).socketPath }),
}

for (const [name, create] of Object.entries(WRAPPERS))
  entry(
    `a wrapper with ${name}`,
    async (host) => {
      host.canary(key)
      const one = await create(host)
      const wrapped = await one.wrap(data)
      await one.unwrap(wrapped)
      await one.unwrap(wrapped)
    },
    { logged: { '*.unwrap result': 'asked' } },
  )

entry(
  'a KMS that changes its key',
  async ({ raftlog, runsAs }) => {
    const [{ socketPath, methods }, onKeyChange] = [await startPlugIn(), vi.fn(() => runsAs())]
    const kms = raftlog.kmsWrapper({ socketPath, onKeyChange })
    const wrapped = await kms.wrap(data)
    methods['Status'] = () => writeFields(['v2', 'ok', 'next-key'].map((text, at) => [at + 1, text]))
    await kms.unwrap(wrapped)
    expect(onKeyChange).toHaveBeenCalledOnce()
  },
  { logged: { '*.unwrap result': 'asked' }, listeners: { 'kmsWrapper 0.onKeyChange': 'passedOn' } },
)

pure(
  'key rings and shares',
  async ({ raftlog, canary }) => {
    const open = (dek: Uint8Array<ArrayBuffer>) => ({
      id: Buffer.from(raftlog.dekId(canary(dek), suite)).toString('hex'),
      dek,
    })
    const ring = await wrapKeyring({ current: open(raftlog.createDek(random)), pending: open(key) }, wrapper, suite)
    await raftlog.openKeyring(raftlog.decodeKeyring(raftlog.encodeKeyring(ring)), wrapper, suite, owner)
    const same = (bytes: Uint8Array) => bytes as Uint8Array<ArrayBuffer>
    const none = { id: 'none', wrap: same, unwrap: same }
    const clear = await wrapKeyring({ current: { id: '', dek: bytesOf(32) }, pending: null }, none, suite)
    expect((await raftlog.openKeyring(clear, none, suite)).current.dek).toSatisfy((dek: Uint8Array) => dek[0] === 1)
    await raftlog.openKeyring(await wrapBoundKey(key, owner, { wrapper, suite }), wrapper, suite, owner)
    const shares = raftlog.splitUnlockKey(key, { k: 2, n: 3, random }).map(canary)
    raftlog.combineShares(shares)
    await raftlog.clearWrapper.unwrap(await raftlog.clearWrapper.wrap(bytesOf(32)))
  },
  { logged: { 'createDek result, openKeyring result.*.dek, splitUnlockKey result, combineShares result': 'asked' } },
)

entry(
  'the ports for keys and files',
  async ({ raftlog }) => {
    const cache = raftlog.dataKeyCache({ maxKeys: 1, maxAgeMs: 60_000, clock: raftlog.systemClock })
    cache.set('a', data.slice())
    cache.get('a')
    cache.delete('a')
    cache.clear()
    for (const file of [raftlog.fileKeyStore(newPath()), raftlog.headFile(newPath())]) {
      await file.save(bytesOf(8), wrapper)
      await file.load()
    }
    await raftlog.systemClock.sleep(0, { signal })
    return [
      raftlog.systemClock.now(),
      raftlog.systemClock.monotonic?.(),
      raftlog.systemRandom.bytes(8),
      raftlog.generateUnlockKey(),
    ]
  },
  {
    reused: { 'dataKeyCache.set 1': 'owned' },
    logged: { 'dataKeyCache.get result, generateUnlockKey result': 'asked' },
  },
)

for (const name of ['nodeCipherSuite', 'webCipherSuite'] as const)
  pure(
    `headers and frames with ${name}`,
    ({ raftlog, canary }) => {
      const own = raftlog[name]
      const aead = own.aead(canary(key))
      const { body, tag } = aead.seal(bytesOf(12), bytesOf(4), data)
      aead.open(bytesOf(12), bytesOf(4), body, tag)
      own.crc32(own.hkdf(key, bytesOf(4), bytesOf(4), 32))
      const [at, previous] = [{ index: 1n, term: 1n }, bytesOf(16)]
      const header = { ...owner, ...at, previous, sequence: 1n, keyId: bytesOf(16), salt: bytesOf(32), over: null }
      const { bytes } = raftlog.encodeHeader({ ...header, kind: 1 }, aead, own)
      raftlog.verifyHeader(raftlog.decodeHeader(bytes, 'file', own), 'file', aead)
      const head = { ...at, type: 1, count: 1, bodyBytes: data.length, life: 0 }
      raftlog.decodeFrameHead(encodeFrameHead(head, previous, own), own)
      const [context, place] = [
        { key: aead, headerHash: own.sha256(bytes), life: 0 },
        { number: 1, previous },
      ]
      raftlog.openFrame(context, place, Buffer.concat(raftlog.sealFrame(context, place, head, data, own).parts))
      raftlog.decodeEvent(raftlog.encodeEvent({ list: [bytesOf(8)] }))
    },
    {
      reused: { 'verifyHeader 0': 'view' },
      logged: { '*.open result, openFrame result': 'asked' },
    },
  )
