import { createCsr, parseCertificate, parseCsr, parseTrustBundle, selfSignedRoot } from 'leastwise/identity'
import {
  clientContextOptions,
  createManualClock,
  createNodeKey,
  exportPrivateKey,
  openIdentity,
  openSigner,
  systemPorts,
} from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { mintJoinToken, parseJoinToken, parseUnlockKey, tokenRegistry, verifyTrustBundle } from 'leastwise/tokens'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { openSecret } from '../../blocks/commands/src/log/node/log-secret.ts'
import { fetchToken } from '../../blocks/machine/src/requesting/fetch-token.ts'
import { readObject } from '../../blocks/trust/src/json/read-json.ts'
import { formatReaderKey, openReaderKey } from '../../blocks/trust/src/node/sealed/reader-key.ts'
import { UTF16_FILES } from '../support/messy-files.ts'
import { tempDir } from '../support/temp-dir.ts'

const key = createNodeKey()
const keyPem = exportPrivateKey(key, 'pem')
const { pem } = await selfSignedRoot(key, systemPorts)
const otherRoot = await selfSignedRoot(createNodeKey(), systemPorts)
const csr = await createCsr(key)
const mint = (trustBundle: string | Uint8Array): string =>
  mintJoinToken(tokenRegistry.initial, { role: 'worker' }, { ...systemPorts, trustBundle }).token
const token = mint(pem)
const unlockKey = generateUnlockKey()
const identity = { privateKey: keyPem, certificateChain: pem, trustBundle: pem }
const url = 'https://127.0.0.1:1'

type Reader = readonly [name: string, content: string, read: (file: Uint8Array) => unknown]

const BUNDLE_READERS: readonly Reader[] = [
  ['parseTrustBundle', pem, parseTrustBundle],
  ['the roots for TLS', pem, (trustBundle) => clientContextOptions({ ...identity, trustBundle })],
  ['the roots of a new token', pem, mint],
]
const READERS: readonly Reader[] = [
  ...BUNDLE_READERS,
  ['parseJoinToken', token, parseJoinToken],
  ['parseUnlockKey', unlockKey, parseUnlockKey],
  ['parseCertificate', pem, parseCertificate],
  ['parseCsr', csr.pem, parseCsr],
  ['openSigner', keyPem, openSigner],
  ['verifyTrustBundle', pem, (file) => verifyTrustBundle(parseJoinToken(token), file, systemPorts.digest)],
  ['the token of openIdentity', token, (file) => openIdentity({ directory: tempDir(), url, token: file })],
  ['a fetched token', 'a.signed.jwt', (file) => fetchToken(() => file, undefined, createManualClock())],
  ['a reader key', formatReaderKey('pay', 'a'.repeat(64), 'AGE-SECRET-KEY-1A'), openReaderKey],
  [
    'the unlock key of a journal',
    unlockKey,
    (file) =>
      openJournal({
        directory: tempDir(),
        initial: 0,
        evolve: (count: number) => count,
        unlockKey: Buffer.from(file).toString(),
      }),
  ],
  [
    'the passphrase of a log',
    'correct horse',
    (file) => openSecret({ kind: 'passphrase', path: '-' }, async () => await Promise.resolve(file)),
  ],
]

describe.each(UTF16_FILES)('a file in %s', (_name, save) => {
  it.each(READERS)('is refused by %s, with a message that names UTF-8', async (_reader, content, read) => {
    await expect(Promise.resolve(save(content)).then(read)).rejects.toThrow('UTF-8')
  })

  it.each(BUNDLE_READERS)('that follows another root is not left out by %s', (_reader, content, read) => {
    expect(() => read(Buffer.concat([Buffer.from(otherRoot.pem), save(content)]))).toThrow('UTF-8')
  })
})

it.each(['', '\r\n', '\ufeff \n'])('a token or unlock key in the file %j is called empty', (text) => {
  expect(() => parseJoinToken(Buffer.from(text))).toThrow('it is empty')
  expect(() => parseUnlockKey(Buffer.from(text))).toThrow('it is empty')
})

it('a mistake in signed JSON is named by its line', () => {
  expect(() => readObject(Buffer.from('{\r\n"a": 1\r\n"b": 2}'))).toThrow('a } is missing in line 3')
  expect(() => readObject(Buffer.from('{\n"a": 1.5}'))).toThrow('not an integer in line 2')
})

it('an unlock key in UTF-16 gets no advice to make a new one, which would replace the good key', () => {
  const file = Buffer.from(unlockKey, 'utf16le')
  expect(() => parseUnlockKey(file)).toThrow(/zero byte; copy the whole key as it was printed; .* must be UTF-8$/)
})
