import { execFileSync } from 'node:child_process'
import fs, { cpSync, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { clearWrapper } from 'leastwise/raftlog'
import { createTrust, openTrust, type Trust } from 'leastwise/trust'
import { createPublisher, directorySource, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { mergeSeen } from '../../../../../blocks/trust/src/verify/merge-seen.ts'
import { decodeSeen, encodeSeen } from '../../../../../blocks/trust/src/verify/seen.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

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
    const storedTimestamp = (): number => decodeSeen(readFileSync(file)).versions.get('timestamp')!
    const before = storedTimestamp()
    await lagging.refresh()
    expect(storedTimestamp()).toBeGreaterThan(before)
  })

  it.each([
    ['a newer timestamp', 'snapshot', 'before'],
    ['a newer timestamp', 'snapshot', 'after'],
    ['a newer root', 'timestamp', 'before'],
    ['a newer root', 'timestamp', 'after'],
  ])('keep a withdrawal, and %s of a refresh that has got no %s %s it', async (_, missingRole, moment) => {
    const [directory, mirror, file] = [tempDir(), tempDir(), join(tempDir(), 'seen')]
    const published = join(directory, 'public')
    const publisher = await createPublisher({ directory, wrapper: clearWrapper })
    await publisher.sign({ old: { command: ['/bin/false'] } })
    const root = readFileSync(join(published, 'root.json'))
    await (await createTrust(root, systemTrust({ file, source: directorySource(published) }))).refresh()
    await publisher.sign({ old: null })
    cpSync(published, mirror, { recursive: true })
    await (missingRole === 'snapshot' ? publisher.renew() : publisher.rotate('root'))

    const fetch = async (name: string, maxBytes: number) =>
      name.includes(missingRole) ? null : await directorySource(published).fetch(name, maxBytes)
    const failing = await openTrust(systemTrust({ file, source: { fetch } }))
    const startOnMirror = async () => await openTrust(systemTrust({ file, source: directorySource(mirror) }))
    const informed = await startOnMirror()
    const fail = async () => await expect(failing.refresh()).rejects.toThrowCode('METADATA_MISSING')
    if (moment === 'before') await fail()
    await informed.refresh()
    if (moment === 'after') await fail()

    const stored = decodeSeen(readFileSync(file))
    expect(Buffer.from(stored.files.get('timestamp')!)).toEqual(readFileSync(join(mirror, 'timestamp.json')))
    expect(Buffer.from(stored.root)).toEqual(readFileSync(join(published, 'root.json')))
    const restarted = await startOnMirror()
    expect(restarted.repository()).not.toBe(null)
    if (missingRole === 'snapshot') await expect(restarted.refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')
  })

  it('do not write what another one has stored, so that many can refresh at once', async () => {
    const [directory, file] = [tempDir(), join(tempDir(), 'seen')]
    const published = join(directory, 'public')
    await createPublisher({ directory, wrapper: clearWrapper })
    const now = Date.now()
    const parts = () => ({ ...systemTrust({ file, source: directorySource(published) }), now: () => now })
    const first = await createTrust(readFileSync(join(published, 'root.json')), parts())
    const second = await openTrust(parts())
    await first.refresh()
    const writeOf = (): string => `${fs.statSync(file).ino} ${fs.statSync(file, { bigint: true }).mtimeNs}`
    const firstWrite = writeOf()
    await second.refresh()
    expect(writeOf()).toBe(firstWrite)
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

it('a file that cannot be read is not replaced, with or without an earlier load', requires('POSIX'), async () => {
  const file = join(tempDir(), 'seen')
  const { memory } = systemTrust({ file })
  await memory.load()
  // Not even root can read a link to itself.
  fs.symlinkSync(file, file)
  for (const { save } of [memory, systemTrust({ file }).memory])
    await expect(save(Uint8Array.of(1))).rejects.toThrowCode('STATE_FAILED')
  expect(fs.readlinkSync(file)).toBe(file)
})

it('a pipe in place of the file is replaced', requires('POSIX'), async () => {
  const file = join(tempDir(), 'seen')
  const { memory } = systemTrust({ file })
  await memory.load()
  execFileSync('mkfifo', [file])
  await memory.save(Uint8Array.of(1))
  expect(await memory.load()).toEqual(Uint8Array.of(1))
})

it.each([
  ['the permission', Object.assign(new Error('permission denied'), { code: 'EACCES' })],
  ['a descriptor', Object.assign(new Error('too many open files'), { code: 'EMFILE' })],
  ['memory', new RangeError('Array buffer allocation failed')],
])('a file is not replaced if the process lacks %s to read it', async (_, shortage) => {
  const file = join(tempDir(), 'seen')
  const { memory } = systemTrust({ file })
  await memory.load()
  fs.writeFileSync(file, 'newer')
  const realOpen = fs.promises.open
  const open = vi.spyOn(fs.promises, 'open').mockImplementation(async (path, ...rest) => {
    if (path === file) throw shortage
    return await realOpen(path, ...rest)
  })
  syncBuiltinESMExports()
  onTestFinished(() => {
    open.mockRestore()
    syncBuiltinESMExports()
  })
  await expect(memory.save(Uint8Array.of(1))).rejects.toThrowCode('STATE_FAILED')
  expect(readFileSync(file, 'utf8')).toBe('newer')
})

type State = readonly [root: number, onlineKey: string, timestamp: number, snapshot: number, timestampInForce: number]

function stateWith([root, onlineKey, timestamp, snapshot, inForce]: State): Uint8Array {
  const fileOf = (signed: object): Uint8Array => Buffer.from(JSON.stringify({ signed }))
  const roles = { timestamp: { keyids: ['id'] }, snapshot: { keyids: ['id'] } }
  return encodeSeen({
    root: fileOf({ version: root, roles, keys: { id: { keyval: { public: onlineKey } } } }),
    versions: new Map(Object.entries({ timestamp, snapshot })),
    time: 0,
    files: new Map([['timestamp', fileOf({ version: inForce })]]),
  })
}

it.each<[string, State, State | null]>([
  ['the same versions', [2, 'a', 5, 5, 5], null],
  ['newer versions', [2, 'a', 6, 6, 6], [2, 'a', 6, 6, 6]],
  ['an older timestamp', [2, 'a', 4, 5, 5], null],
  ['an older snapshot', [2, 'a', 6, 4, 5], [2, 'a', 6, 5, 5]],
  ['older files, after a refresh that has failed halfway', [2, 'a', 6, 6, 4], [2, 'a', 6, 6, 5]],
  ['a newer root with the same keys', [3, 'a', 1, 1, 1], [3, 'a', 5, 5, 5]],
  ['an older root with the same keys', [1, 'a', 9, 9, 9], [2, 'a', 9, 9, 9]],
  ['a newer root with other keys, whose versions begin again', [3, 'b', 1, 1, 1], [3, 'b', 1, 1, 1]],
  ['a root after the next one, which may have had other keys', [4, 'a', 1, 1, 1], [4, 'a', 1, 1, 1]],
  ['an older root, whose lost keys have raised the versions', [1, 'b', 9, 9, 9], null],
  ['the root of another repository', [2, 'b', 1, 1, 1], [2, 'b', 1, 1, 1]],
])('what is stored after a state with %s', (_, next, merged) => {
  expect(mergeSeen(stateWith([2, 'a', 5, 5, 5]), stateWith(next))).toEqual(merged && stateWith(merged))
})

it('the files from before the versions began again give way to the new ones', () => {
  const next = stateWith([3, 'b', 1, 1, 1])
  expect(mergeSeen(stateWith([3, 'b', 1, 1, 9]), next)).toEqual(next)
})

it('a later refresh of the same metadata is stored, so that a clock that is set back is noticed', () => {
  const stored = stateWith([2, 'a', 5, 5, 5])
  const [soon, later] = [1000, 60_000].map((time) => encodeSeen({ ...decodeSeen(stored), time }))
  expect([mergeSeen(stored, soon!), mergeSeen(stored, later!)]).toEqual([null, later])
})

it('the empty mark of a work check is not written twice', () => {
  expect(mergeSeen(new Uint8Array(), new Uint8Array())).toBe(null)
})

it('a damaged state is replaced', () => {
  const next = stateWith([1, 'a', 1, 1, 1])
  expect(mergeSeen(Buffer.from('damaged'), next)).toBe(next)
})
