// What a compromised server can do with the key that `operator.ts timer` writes.
import { createPrivateKey, type KeyObject, sign } from 'node:crypto'
import { clearWrapper } from 'leastwise/raftlog'
import { createAgeKey, createPublisher, openWorkCheck } from 'leastwise/trust/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { canonicalJson } from '../../blocks/trust/src/json/canonical-json.ts'
import { jsonOf } from '../../blocks/trust/src/json/json-of.ts'
import { collectPublication, createTimerKey, type Publication } from '../../examples/signed-jobs/signing.ts'
import { tempDir } from '../support/temp-dir.ts'

type Files = Publication['files']

interface Root {
  readonly keys: Readonly<Record<string, { readonly keyval: { readonly public: string } }>>
}

const HELLO = { command: ['echo', 'hello'] }
const HIGH_VERSION = 500

const bodyOf = (text: string | undefined): object => (JSON.parse(text!) as { readonly signed: object }).signed

function signFile(signed: object, key: KeyObject, root: Root): string {
  const publicKey = Buffer.from(key.export({ format: 'jwk' }).x!, 'base64url').toString('hex')
  const keyid = Object.keys(root.keys).find((id) => root.keys[id]!.keyval.public === publicKey)
  const sig = sign(null, canonicalJson(jsonOf(signed)), key).toString('hex')
  return JSON.stringify({ signed, signatures: [{ keyid, sig }] })
}

/** Returns the newest roots, with a new snapshot and a new timestamp that name the older list of jobs. */
function renewOlderList(olderFiles: Files, newestFiles: Files, timerKey: string): Files {
  const key = createPrivateKey(timerKey)
  const root = bodyOf(newestFiles['root.json']) as Root
  const olderTimestamp = bodyOf(olderFiles['timestamp.json']) as { meta: { 'snapshot.json': { version: number } } }
  const olderSnapshot = bodyOf(olderFiles[`${olderTimestamp.meta['snapshot.json'].version}.snapshot.json`])
  const timestamp = { ...olderTimestamp, version: HIGH_VERSION, meta: { 'snapshot.json': { version: HIGH_VERSION } } }
  return {
    ...olderFiles,
    ...newestFiles,
    [`${HIGH_VERSION}.snapshot.json`]: signFile({ ...olderSnapshot, version: HIGH_VERSION }, key, root),
    'timestamp.json': signFile(timestamp, key, root),
  }
}

it("a new timer's key brings no withdrawn job back", { timeout: 60_000 }, async () => {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  const directory = tempDir()
  const publisher = await createPublisher({ directory, wrapper: clearWrapper, onWarning: () => null })
  const collectFiles = async (): Promise<Files> => (await collectPublication(publisher, directory)).files
  await publisher.createZone({ zone: 'pay', rescue: (await createAgeKey()).recipient })
  const readerKey = await publisher.addReader({ zone: 'pay', name: 'worker' })
  await publisher.sign({ hello: { ...HELLO, zone: 'pay' } })
  const olderFiles = await collectFiles()
  await publisher.sign({ hello: null })

  let servedFiles = await collectFiles()
  const fetch = (name: string): Promise<Uint8Array | null> =>
    Promise.resolve(name in servedFiles ? Buffer.from(servedFiles[name]!) : null)
  await using workCheck = await openWorkCheck({ readerKey, directory: tempDir(), source: { fetch } })
  await expect(workCheck.check(HELLO)).rejects.toThrow('NOT_SIGNED')

  const timerKey = await createTimerKey(publisher)
  servedFiles = renewOlderList(olderFiles, await collectFiles(), timerKey)
  await expect(workCheck.check(HELLO)).rejects.toThrow('list of targets is not signed')
})
