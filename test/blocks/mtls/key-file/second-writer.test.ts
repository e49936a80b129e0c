import { chmodSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  createNodeKey,
  exportPrivateKey,
  type KeyFileContent,
  openEvictionFile,
  openKeyFile,
} from 'leastwise/identity/node/parts'
import { type EvictionView, noEvictions } from 'leastwise/identity/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Files, systemFiles } from '../../../../blocks/mtls/src/key-file/files.ts'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testClusterId } from '../../../support/test-authority.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const SECOND_WRITER = 'LEASTWISE_SECOND_WRITER'
const OTHER_PROCESS = 'another process is using'
const content: KeyFileContent = {
  privateKey: exportPrivateKey(createNodeKey('ed25519')),
  certificateChain: null,
  trustBundle: '',
  companion: {},
}
const adding = (name: string) => (found: KeyFileContent) => ({
  ...found,
  companion: { ...found.companion, [name]: Uint8Array.of(1) },
})

const interruptedBy = (other: () => Promise<unknown>): Files => ({
  ...systemFiles,
  rename: async (from, to) => {
    await other()
    await systemFiles.rename(from, to)
  },
})

describe('an update of a key file names the other process, and keeps its change,', () => {
  it('if that one has made an update since the read', async () => {
    const path = join(tempDir(), 'node.key')
    await using slow = await openKeyFile(path)
    await using other = await openKeyFile(path)
    await other.save(content, clearWrapper)
    const change = async (found: KeyFileContent): Promise<KeyFileContent> => {
      await other.update(adding('other'), clearWrapper)
      return adding('slow')(found)
    }
    await expect(slow.update(change, clearWrapper)).rejects.toThrow(OTHER_PROCESS)
    expect(Object.keys((await slow.load(clearWrapper))!.companion)).toEqual(['other'])
    expect(readdirSync(dirname(path))).toEqual(['node.key'])
  })

  it('if that one makes an update just before the rename', async () => {
    const path = join(tempDir(), 'node.key')
    await using other = await openKeyFile(path)
    await other.save(content, clearWrapper)
    const files = interruptedBy(async () => await other.update(adding('other'), clearWrapper))
    await using slow = await openKeyFile(path, { files })
    await expect(slow.update(adding('slow'), clearWrapper)).rejects.toThrow(OTHER_PROCESS)
    expect(Object.keys((await slow.load(clearWrapper))!.companion)).toEqual(['other'])
  })
})

it.each([
  ['gets another mode', (path: string) => chmodSync(path, 0o640)],
  ['is deleted', (path: string) => rmSync(path)],
  ['is damaged', (path: string) => writeFileSync(path, 'damaged')],
])('an update replaces a key file that %s meanwhile', async (_, harm) => {
  const path = join(tempDir(), 'node.key')
  await using file = await openKeyFile(path)
  await file.save(content, clearWrapper)
  await file.update((found) => {
    harm(path)
    return adding('a')(found)
  }, clearWrapper)
  expect(await file.load(clearWrapper)).toEqual(adding('a')(content))
})

describe('a save of a key file', () => {
  it('warns one of two racing writers, and leaves the whole content of one', async () => {
    const [path, warnings] = [join(tempDir(), 'node.key'), collectWarnings(SECOND_WRITER)]
    await using first = await openKeyFile(path)
    await using second = await openKeyFile(path)
    for (const file of [first, second]) await file.load(clearWrapper)
    await Promise.all([first.save(adding('a')(content), clearWrapper), second.save(adding('b')(content), clearWrapper)])
    expect(warnings()).toEqual([expect.stringContaining(`another process has also written ${path}`)])
    expect([['a'], ['b']]).toContainEqual(Object.keys((await first.load(clearWrapper))!.companion))
    expect(readdirSync(dirname(path))).toEqual(['node.key'])
  })

  it('gives no warning for its own content, a loaded one, or a damaged one', async () => {
    const [path, warnings] = [join(tempDir(), 'node.key'), collectWarnings(SECOND_WRITER)]
    await using file = await openKeyFile(path)
    await using other = await openKeyFile(path)
    await file.save(content, clearWrapper)
    await file.update(adding('a'), clearWrapper)
    await file.save(content, clearWrapper)
    await other.save(content, clearWrapper)
    await file.load(clearWrapper)
    await file.save(content, clearWrapper)
    writeFileSync(path, 'damaged')
    await file.save(content, clearWrapper)
    expect([warnings(), await file.load(clearWrapper)]).toEqual([[], content])
  })

  it('is repeated if another process opens the file meanwhile', async () => {
    const path = join(tempDir(), 'node.key')
    const openOnce = vi.fn<() => Promise<void>>()
    openOnce.mockImplementationOnce(async () => await (await openKeyFile(path)).close())
    await using file = await openKeyFile(path, { files: interruptedBy(async () => await openOnce()) })
    await file.save(content, clearWrapper)
    expect(await file.load(clearWrapper)).toEqual(content)
  })
})

describe('a save of evictions', () => {
  const clusterId = testClusterId(1)
  const viewAt = (sequence: number, validUntil = sequence): EvictionView => ({ ...noEvictions, sequence, validUntil })
  async function start(path: string) {
    const file = await openEvictionFile(path, { clusterId })
    onTestFinished(file.close)
    await file.load()
    return file
  }

  it('keeps the newer view of another process, until its own is newer', async () => {
    const [path, warnings] = [join(tempDir(), 'evictions'), collectWarnings(SECOND_WRITER)]
    const [lagging, other] = [await start(path), await start(path)]
    await other.save(viewAt(5))
    for (const view of [viewAt(3), viewAt(4, 5)]) await lagging.save(view)
    expect(await other.load()).toEqual(viewAt(5))
    await lagging.save(viewAt(6))
    expect([await other.load(), warnings()]).toEqual([viewAt(6), []])
  })

  it('leaves the newest view of racing writers', async () => {
    const path = join(tempDir(), 'evictions')
    const files = [await start(path), await start(path), await start(path), await start(path)]
    await Promise.all(files.map(async (file, place) => await file.save(viewAt(9 - place))))
    expect([await files[0]!.load(), readdirSync(dirname(path))]).toEqual([viewAt(9), ['evictions']])
  })

  it('replaces its own view by one with a lower number, as after the restore of a CA', async () => {
    const [path, warnings] = [join(tempDir(), 'evictions'), collectWarnings(SECOND_WRITER)]
    const file = await start(path)
    await file.save(viewAt(5))
    await file.save(viewAt(2))
    expect([await file.load(), warnings()]).toEqual([viewAt(2), []])
  })

  it('warns if a view that expires later replaces a higher number of another process', async () => {
    const [path, warnings] = [join(tempDir(), 'evictions'), collectWarnings(SECOND_WRITER)]
    const [file, other] = [await start(path), await start(path)]
    await other.save(viewAt(5))
    await file.save(viewAt(2, 100))
    expect([await other.load(), warnings()]).toEqual([viewAt(2, 100), [expect.stringContaining('up to the number 5')]])
  })

  it('names the other process, if that one opens the file during each attempt', async () => {
    const path = join(tempDir(), 'evictions')
    const files = interruptedBy(async () => await (await openEvictionFile(path, { clusterId })).close())
    await using file = await openEvictionFile(path, { clusterId, files })
    const timer = vi
      .spyOn(globalThis, 'setTimeout')
      .mockImplementation(((call: () => void) => setImmediate(call)) as never)
    onTestFinished(() => timer.mockRestore())
    await expect(file.save(noEvictions)).rejects.toThrow(OTHER_PROCESS)
  })
})
