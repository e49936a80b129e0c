import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { describeUnfitPlace } from '@leastwise/storage/directory/replaced-places.ts'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { clearWrapper, createBackup, unlockKeyWrapper } from 'leastwise/raftlog'
import {
  createLog,
  fileKeyStore,
  nodeCipherSuite,
  openJournal,
  openRaftStorage,
  restoreLog,
  systemRandom,
} from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { moveBlocks, sqliteStore } from 'leastwise/stores'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { createPublisher, openPublisher, openWorkCheck } from 'leastwise/trust/node'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { closedAtEnd } from '../../machine/support.ts'

beforeEach(() => {
  const before = process.cwd()
  process.chdir(tempDir())
  onTestFinished(() => process.chdir(before))
  collectWarnings()
})

it.each([
  ['~', 'begins with ~'],
  ['~/shop', 'begins with ~'],
  ['$HOME/shop', 'begins with $'],
  ['"shop"', 'a quote'],
  ["'shop'", 'a quote'],
  [' shop', 'begins with white space'],
  ['shop ', 'ends in white space'],
  ['shop\r', 'a control character'],
  ['sh\nop/ca', 'a control character'],
  ['.next/standalone/data', 'lies in .next'],
  ['.output', 'lies in .output'],
  ['node_modules/shop/data', 'lies in node_modules'],
  ['releases/20270104213000/data', 'lies in releases/20270104213000'],
])('the refusal of %j names its cause', (path, cause) => {
  expect(describeUnfitPlace(path)).toContain(cause)
})

it.each(['My Data/RUNNER~1/ca$', '~shop', "it's", 'node_modules/.cache/ca', 'releases/data'])(
  '%j may be created',
  (path) => {
    expect(describeUnfitPlace(path)).toBe(null)
  },
)

const unlockKey = generateUnlockKey()
const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
const newCa = async (store = memoryStore()) => closedAtEnd(await openCa({ store, unlockKey }))

const CALLS: Readonly<Record<string, (directory: string) => Promise<unknown>>> = {
  openCa: async (directory) => closedAtEnd(await openCa({ directory })),
  openJoinTokens: async (directory) => {
    const { trustBundle } = await newCa()
    return closedAtEnd(await openJoinTokens({ directory, trustBundle: () => trustBundle }))
  },
  openSecrets: async (directory) => closedAtEnd(await openSecrets({ directory, unlockKey, ca: await newCa() })),
  openJournal: async (directory) => await (await openJournal({ directory, initial: 0, evolve: () => 1 })).close(),
  openRaftStorage: async (directory) => await (await openRaftStorage({ directory })).close(),
  createLog: async (directory) => {
    const keys = fileKeyStore(`${tempDir()}/keys`)
    await (await createLog({ directory, clusterId: 'shop', logId: 'one', keys, wrapper: clearWrapper })).close()
  },
  restoreLog: async (directory) => {
    const newLog = () => ({ clusterId: 'shop', logId: 'one', keys: fileKeyStore(`${tempDir()}/keys`), wrapper })
    const original = newLog()
    await using log = await createLog({ ...original, directory: `${tempDir()}/log` })
    const backup = createBackup(log, { ...original, suite: nodeCipherSuite, random: systemRandom, now: Date.now() })
    await restoreLog(backup, { ...newLog(), directory, backupWrapper: wrapper })
  },
  moveBlocks: async (directory) => {
    const store = memoryStore()
    await (await newCa(store)).close()
    await moveBlocks({ from: { store }, to: { directory }, unlockKey, blocks: ['ca'] })
  },
  createPublisher: async (directory) => await createPublisher({ directory, wrapper }),
}

describe.each(['~/shop', '.next/data'])('the directory %s', requires('POSIX'), (directory) => {
  it.each(Object.entries(CALLS))('is not created by %s, which uses it once it exists', async (name, open) => {
    await expect(open(directory)).rejects.toThrowCode(
      name === 'createPublisher' ? 'STATE_FAILED' : 'DATA_DIRECTORY_MISSING',
    )
    expect(readdirSync('.')).toEqual([])
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    await open(directory)
    expect(readdirSync(directory)).not.toEqual([])
  })

  it('is not created by openPublisher or openWorkCheck', async () => {
    await expect(openPublisher({ directory, wrapper, root: Uint8Array.of(1) })).rejects.toThrow('is not created')
    const source = { fetch: async () => await Promise.resolve(null) }
    await expect(openWorkCheck({ directory, readerKey: 'unread', source })).rejects.toThrow('is not created')
    expect(readdirSync('.')).toEqual([])
  })
})

it('an identity may lie in the output of a build, but not behind a tilde', async () => {
  const ca = await newCa()
  await expect(openIdentity({ directory: '~/shop', ca })).rejects.toThrowCode('DATA_DIRECTORY_MISSING')
  await (await openIdentity({ directory: '.next/data', ca })).close()
  expect(readdirSync('.')).toEqual(['.next'])
})

it.each(['shop.db\r', '"shop.db"', '$DATABASE'])(
  'sqliteStore does not create %j, but uses it once it exists',
  requires('POSIX'),
  async (path) => {
    await expect(openCa({ store: sqliteStore(path), unlockKey })).rejects.toThrow('is not created')
    expect(readdirSync('.')).toEqual([])
    writeFileSync(path, '')
    expect(await sqliteStore(path).append('ca', 0, Uint8Array.of(1))).toBe(true)
  },
)
