import fs, { cpSync, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/raftlog'
import { createTrust, openTrust, type Trust } from '@leastwise/trust'
import { createPublisher, directorySource, systemTrust } from '@leastwise/trust/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeSeen } from '../../packages/trust/src/verify/seen.ts'
import { wouldForget } from '../../packages/trust/src/verify/seen-order.ts'
import { tempDir } from '../support/temp-dir.ts'

describe('processes that share the file of what a node has seen', () => {
  it('do not forget a withdrawal if one of them has a lagging source', async () => {
    const [directory, mirror, file] = [tempDir(), tempDir(), join(tempDir(), 'seen')]
    const published = join(directory, 'public')
    const publisher = await createPublisher({ directory, wrapper: clearWrapper })
    await publisher.sign({ old: { command: ['/bin/false'] } })
    cpSync(published, mirror, { recursive: true })
    await publisher.sign({ old: null })

    const partsFor = (folder: string) => systemTrust({ file, source: directorySource(folder) })
    const start = async (folder: string): Promise<Trust> => await openTrust(partsFor(folder))
    const lagging = await createTrust(readFileSync(join(published, 'root.json')), partsFor(mirror))
    await (await start(published)).refresh()
    await lagging.refresh()
    await expect((await start(mirror)).refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')

    // The lagging process stores its metadata again when it has caught up.
    await publisher.renew()
    cpSync(published, mirror, { recursive: true })
    const before = readFileSync(file)
    await lagging.refresh()
    expect(wouldForget(readFileSync(file), before)).toBe(true)
  })

  it('name each other if one disturbs each attempt to write', async () => {
    const { memory } = systemTrust({ file: join(tempDir(), 'seen') })
    const gone = Object.assign(new Error('the temporary file is gone'), { code: 'ENOENT' })
    const rename = vi.spyOn(fs.promises, 'rename').mockRejectedValue(gone)
    const timer = vi
      .spyOn(globalThis, 'setTimeout')
      .mockImplementation(((call: () => void) => setImmediate(call)) as never)
    syncBuiltinESMExports()
    onTestFinished(() => {
      for (const spy of [rename, timer]) spy.mockRestore()
      syncBuiltinESMExports()
    })
    await expect(memory.save(Uint8Array.of(1))).rejects.toThrow('other processes keep writing')
  })
})

type Versions = readonly [root: number, timestamp: number, snapshot: number, timestampInForce: number]

function stateWith([root, timestamp, snapshot, inForce]: Versions): Uint8Array {
  const fileOf = (version: number): Uint8Array => Buffer.from(JSON.stringify({ signed: { version } }))
  const versions = new Map(Object.entries({ timestamp, snapshot }))
  return encodeSeen({ root: fileOf(root), versions, time: 0, files: new Map([['timestamp', fileOf(inForce)]]) })
}

it.each<[string, Versions, boolean]>([
  ['the same versions', [2, 5, 5, 5], false],
  ['newer versions', [2, 6, 6, 6], false],
  ['a newer root, whose other versions begin again', [3, 1, 1, 1], false],
  ['an older root', [1, 9, 9, 9], true],
  ['an older timestamp', [2, 4, 5, 5], true],
  ['an older snapshot', [2, 6, 4, 5], true],
  ['older files, after a refresh that has failed halfway', [2, 6, 6, 4], true],
])('whether the node forgets something by a state with %s', (_, versions, forgets) => {
  expect(wouldForget(stateWith([2, 5, 5, 5]), stateWith(versions))).toBe(forgets)
})

it('a damaged state may be replaced', () => {
  expect(wouldForget(Buffer.from('damaged'), stateWith([1, 1, 1, 1]))).toBe(false)
})
