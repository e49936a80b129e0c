import { chmodSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { dirname, join } from 'node:path'
import { errorCodeOf } from '@leastwise/base'
import { clearWrapper } from 'leastwise/raftlog'
import { fileAnchor, fileKeyStore, writeBackupFile } from 'leastwise/raftlog/node'
import { headFile } from 'leastwise/raftlog/node/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { headAt } from '../../../ports/anchor.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { counted, fakeCounter } from '../support/anchor-support.ts'

const bytesOf = (value: number): Uint8Array => new Uint8Array(100).fill(value)
const outcomeOf = async (call: Promise<unknown>) => await call.then(() => 'done', errorCodeOf)

/** Runs `act` before each call of a function of `node:fs/promises`, until the test ends. */
function beforeEachCall(name: 'open' | 'readdir' | 'rename', act: (path: string) => Promise<void> | void): void {
  const original = fs[name] as (...given: unknown[]) => Promise<unknown>
  const install = (call: typeof original): void => {
    Object.assign(fs, { [name]: call })
    syncBuiltinESMExports()
  }
  install(async (...given) => {
    await act(String(given[0]))
    return await original(...given)
  })
  onTestFinished(() => install(original))
}

/** Plays a writer that removes each temporary file before its rename. The pauses between the attempts take no time. */
function disturbEachWrite(): void {
  beforeEachCall('rename', async (temporary) => await fs.rm(temporary))
  const timer = vi
    .spyOn(globalThis, 'setTimeout')
    .mockImplementation(((call: () => void) => setImmediate(call)) as never)
  onTestFinished(() => timer.mockRestore())
}

describe('fileAnchor', () => {
  it('takes the head of one of three racing writers, and gives the others ANCHOR_CONFLICT', async () => {
    const path = join(tempDir(), 'head')
    const first = headAt(1n)
    await fileAnchor(path).advance(first, null)
    const heads = [2n, 3n, 4n].map((count) => headAt(count))
    const outcomes = await Promise.all(
      heads.map(async (head) => await outcomeOf(fileAnchor(path).advance(head, first))),
    )
    expect(outcomes.toSorted()).toEqual(['ANCHOR_CONFLICT', 'ANCHOR_CONFLICT', 'done'])
    expect(await fileAnchor(path).read()).toEqual(heads[outcomes.indexOf('done')])
    expect(readdirSync(dirname(path))).toEqual(['head'])
  })

  it('takes the head of one of three racing writers that have each written before', async () => {
    const path = join(tempDir(), 'head')
    const anchors = [fileAnchor(path), fileAnchor(path), fileAnchor(path)]
    for (const [place, anchor] of anchors.entries())
      await anchor.advance(headAt(BigInt(place + 1)), await anchor.read())
    const outcomes = await Promise.all(
      anchors.map(async (anchor, place) => await outcomeOf(anchor.advance(headAt(BigInt(place + 4)), headAt(3n)))),
    )
    expect(outcomes.toSorted()).toEqual(['ANCHOR_CONFLICT', 'ANCHOR_CONFLICT', 'done'])
    expect(readdirSync(dirname(path))).toEqual(['head'])
  })

  it('removes what killed writers have left', async () => {
    const path = join(tempDir(), 'head')
    for (const ending of ['.tmp', '.tmp.0123456789abcdef', '.tmp.after-none', '.tmp.after-0123456789abcdef'])
      writeFileSync(path + ending, '')
    await fileAnchor(path).advance(headAt(1n), null)
    expect(readdirSync(dirname(path))).toEqual(['head'])
  })

  it('accepts racing writers of the same head', async () => {
    const path = join(tempDir(), 'head')
    await Promise.all([1, 2, 3].map(async () => await fileAnchor(path).advance(headAt(1n), null)))
    expect(await fileAnchor(path).read()).toEqual(headAt(1n))
    expect(readdirSync(dirname(path))).toEqual(['head'])
  })

  it('names the other process if that one disturbs each attempt', async () => {
    const anchor = fileAnchor(join(tempDir(), 'head'))
    disturbEachWrite()
    await expect(anchor.advance(headAt(1n), null)).rejects.toThrowCode('ANCHOR_CONFLICT')
  })
})

it.each([
  ['fileAnchor', fileAnchor],
  ['counterAnchor with headFile', (path: string) => counted(fakeCounter(), headFile(path))],
])('%s lists its directory only at the first write, and gives no warning', async (_, createAnchor) => {
  const [path, warnings] = [join(tempDir(), 'head'), collectWarnings()]
  const listed: string[] = []
  beforeEachCall('readdir', (directory) => void listed.push(directory))
  const anchor = createAnchor(path)
  for (const count of [1n, 2n, 3n]) await anchor.advance(headAt(count), await anchor.read())
  expect([listed, readdirSync(dirname(path)), warnings()]).toEqual([[dirname(path)], ['head'], []])
})

it('headFile keeps what another process has saved since the last load, until it has loaded that', async () => {
  const path = join(tempDir(), 'head')
  const file = headFile(path)
  await file.load()
  await headFile(path).save(bytesOf(1))
  await expect(file.save(bytesOf(2))).rejects.toThrowCode('ANCHOR_CONFLICT')
  await expect(file.save(bytesOf(2))).rejects.toThrowCode('ANCHOR_CONFLICT')
  expect(await file.load()).toEqual(bytesOf(1))
  await file.save(bytesOf(2))
  expect(await file.load()).toEqual(bytesOf(2))
})

it.each([
  ['has got another mode', (path: string) => chmodSync(path, 0o660)],
  ['was removed', (path: string) => rmSync(path)],
])('headFile replaces a file that %s since the last load', async (_, change) => {
  const path = join(tempDir(), 'head')
  const file = headFile(path)
  await file.save(bytesOf(1))
  await file.load()
  change(path)
  await file.save(bytesOf(2))
  expect(await file.load()).toEqual(bytesOf(2))
})

it('counterAnchor names the process that has advanced between its reads of the counter and of the file', async () => {
  const [counter, file] = [fakeCounter(), headFile(join(tempDir(), 'head'))]
  const other = counted(counter, file)
  const load = async (): Promise<Uint8Array | null> => {
    for (const count of [1n, 2n]) await other.advance(headAt(count), await other.read())
    return await file.load()
  }
  await expect(counted(counter, { ...file, load }).read()).rejects.toThrowCode('ANCHOR_CONFLICT')
})

it('headFile holds the whole content of one of its racing writers', async () => {
  const path = join(tempDir(), 'head')
  const contents = [1, 2, 3].map(bytesOf)
  await Promise.all(contents.map(async (content) => await headFile(path).save(content)))
  expect(contents).toContainEqual(await headFile(path).load())
})

async function loadedStore() {
  const path = join(tempDir(), 'keys')
  const store = fileKeyStore(path)
  await store.save(bytesOf(1), clearWrapper)
  await store.load()
  return { path, store }
}

describe('fileKeyStore', () => {
  it('replaces its keys after a change of their mode, but not those of another', requires('POSIX'), async () => {
    const { path, store } = await loadedStore()
    chmodSync(path, 0o640)
    await store.save(bytesOf(2), clearWrapper)
    expect([statSync(path).mode & 0o777, await store.load()]).toEqual([0o600, bytesOf(2)])
    await fileKeyStore(path).save(bytesOf(3), clearWrapper)
    chmodSync(path, 0o640)
    await expect(store.save(bytesOf(4), clearWrapper)).rejects.toThrowCode('LOG_BUSY')
  })

  it('replaces its keys if it can no longer read them, but not those of another', async () => {
    const { path, store } = await loadedStore()
    beforeEachCall('open', (opened) => {
      if (opened === path) throw Object.assign(new Error('permission denied'), { code: 'EACCES' })
    })
    for (const value of [2, 3]) await store.save(bytesOf(value), clearWrapper)
    expect(new Uint8Array(readFileSync(path))).toEqual(bytesOf(3))
    await fileKeyStore(path).save(bytesOf(4), clearWrapper)
    await expect(store.save(bytesOf(5), clearWrapper)).rejects.toThrowCode('LOG_BUSY')
  })

  it('replaces a file that is too large for a key ring', async () => {
    const { path, store } = await loadedStore()
    writeFileSync(path, new Uint8Array(20_000))
    await store.save(bytesOf(2), clearWrapper)
    expect(await store.load()).toEqual(bytesOf(2))
  })

  it('reports no success if another process disturbs each attempt', async () => {
    const store = fileKeyStore(join(tempDir(), 'keys'))
    disturbEachWrite()
    await expect(store.save(bytesOf(1), clearWrapper)).rejects.toThrowCode('LOG_BUSY')
  })

  it('does not blame another process for the keys of its own failed save', requires('POSIX'), async () => {
    const store = fileKeyStore(join(tempDir(), 'keys'))
    await store.load()
    const failures = [Object.assign(new Error('the directory was not flushed'), { code: 'EIO' })]
    fakeFs('openSync', (_, real) => {
      if (failures.length > 0) throw failures.pop()!
      return real()
    })
    await expect(store.save(bytesOf(1), clearWrapper)).rejects.toThrowCode('LOG_FAILED')
    await store.save(bytesOf(2), clearWrapper)
    expect(await store.load()).toEqual(bytesOf(2))
  })
})

it('writeBackupFile keeps a backup that another process has finished since its first check', async () => {
  const path = join(tempDir(), 'monday')
  beforeEachCall('open', (opened) => {
    if (opened === `${path}.part`) writeFileSync(path, 'the other backup')
  })
  async function* pieces(): AsyncGenerator<Uint8Array, never, void> {
    yield bytesOf(1)
    return {} as never
  }
  await expect(writeBackupFile(path, pieces())).rejects.toThrowCode('LOG_EXISTS')
  expect([readFileSync(path, 'utf8'), readdirSync(dirname(path))]).toEqual(['the other backup', ['monday']])
})
