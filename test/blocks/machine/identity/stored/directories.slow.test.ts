import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { copyData } from '../../../../support/copy-data.ts'
import { manualClock } from '../../../../support/manual-clock.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { until } from '../../../../support/until.ts'
import { closedAtEnd, machineOptions, newCsr, testCa, wrong } from '../../support.ts'

const trustBundle = (await testCluster()).root.pem

interface Options {
  readonly directory: string
  readonly unlockKey?: string | Uint8Array | readonly string[]
  readonly waitForDirectoryMs?: number
}

/** Opens each block. `shown` is a text that identifies its state. */
const BLOCKS = {
  openCa: () => async (options: Options) => {
    const ca = await openCa(options)
    return { ...ca, shown: ca.trustBundle, use: ca.evictions }
  },
  openJoinTokens: () => async (options: Options) => {
    const tokens = await openJoinTokens({ ...options, trustBundle })
    const use = async () => await tokens.create({ role: 'worker' })
    return { ...tokens, shown: (tokens.list()[0] ?? (await use())).id, use }
  },
  openIdentity: async () => {
    const machine = machineOptions(await testCa())
    return async (options: Options) => {
      const identity = await openIdentity({ ...machine, ...options })
      return { ...identity, shown: identity.certificate, use: identity.renewNow }
    }
  },
}

describe.each(Object.entries(BLOCKS))('%s', (_name, prepare) => {
  it('keeps its state in private files, below a long path that it creates', async () => {
    const [open, directory] = [await prepare(), join(tempDir(), 'a'.repeat(120), 'b')]
    let shown: string
    {
      await using first = await open({ directory })
      shown = first.shown
    }
    expect(statSync(directory).mode & 0o777).toBe(0o700)
    expect(readdirSync(directory).map((name) => statSync(join(directory, name)).mode & 0o777)).toEqual([0o600])
    expect(closedAtEnd(await open({ directory })).shown).toBe(shown)
  })

  it('is locked from its first write, and opens only with its unlock key', async () => {
    const [open, directory, unlockKey] = [await prepare(), tempDir(), generateUnlockKey()]
    const first = await open({ directory, unlockKey })
    await first.close()
    await expect(open({ directory })).rejects.toThrowCode('KEY_FILE_LOCKED')
    await expect(open({ directory, unlockKey: generateUnlockKey() })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    await expect(open({ directory, unlockKey: '' })).rejects.toThrowCode('UNLOCK_KEY_MALFORMED')
    const fromFile = Buffer.from(`\ufeff"${unlockKey}"\r\n`)
    expect(closedAtEnd(await open({ directory, unlockKey: fromFile })).shown).toBe(first.shown)
  })

  it('refuses a state without a lock if a key is given, and can be locked later', async () => {
    const [open, directory] = [await prepare(), tempDir()]
    const [unlockKey, nextKey] = [generateUnlockKey(), generateUnlockKey()]
    await (await open({ directory })).close()
    await expect(open({ directory, unlockKey })).rejects.toThrowCode('NOT_LOCKED')
    const block = await open({ directory })
    await block.lock({ unlockKey })
    await block.lock({ unlockKey: nextKey })
    await block.use()
    await block.close()
    await expect(open({ directory })).rejects.toThrowCode('KEY_FILE_LOCKED')
    await expect(open({ directory, unlockKey })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    closedAtEnd(await open({ directory, unlockKey: nextKey }))
  })

  it('opens with either key of a pair, and is then locked with the first one', async () => {
    const [open, directory] = [await prepare(), tempDir()]
    const [former, next, other] = [generateUnlockKey(), generateUnlockKey(), generateUnlockKey()]
    const first = await open({ directory, unlockKey: [former, other] })
    await first.close()
    await expect(open({ directory, unlockKey: [next, other] })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    await expect(open({ directory, unlockKey: ['', former] })).rejects.toThrowCode('UNLOCK_KEY_MALFORMED')
    for (const unlockKey of [[], [next, former, other], [undefined, former]])
      await expect(open({ directory, unlockKey: wrong(unlockKey) })).rejects.toThrow(TypeError)
    for (const _ of [1, 2]) await (await open({ directory, unlockKey: [next, former] })).close()
    await expect(open({ directory, unlockKey: former })).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    expect(closedAtEnd(await open({ directory, unlockKey: next })).shown).toBe(first.shown)
  })

  it('is open only once, and can wait for its directory', async () => {
    const [open, directory] = [await prepare(), join(tempDir(), 'new')]
    const results = await Promise.allSettled([open({ directory }), open({ directory }), open({ directory })])
    const [winner, ...others] = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    expect(others).toEqual([])
    await expect(open({ directory })).rejects.toThrowCode('ALREADY_RUNNING')
    const waiting = open({ directory, waitForDirectoryMs: 60_000 })
    await winner!.close()
    expect(closedAtEnd(await waiting).shown).toBe(winner!.shown)
  })

  it('can be closed twice, and refuses calls afterwards', async () => {
    const block = await (await prepare())({ directory: tempDir() })
    await Promise.all([block.close(), block.close()])
    await expect(block.use()).rejects.toThrowCode('ALREADY_CLOSED')
    await expect(block.lock({ unlockKey: generateUnlockKey() })).rejects.toThrowCode('ALREADY_CLOSED')
  })

  it('refuses a mistyped option and an unsafe directory, and an unlock key that is undefined', async () => {
    const [open, directory] = [await prepare(), join(tempDir(), 'new')]
    await expect(open(wrong({ directory, unlockkey: generateUnlockKey() }))).rejects.toThrow('no option "unlockkey"')
    await expect(open({ directory, unlockKey: wrong(undefined) })).rejects.toThrow('unlockKey is undefined')
    expect(existsSync(directory)).toBe(false)
    await (await open({ directory })).close()
    for (const name of readdirSync(directory)) chmodSync(join(directory, name), 0o644)
    await expect(open({ directory })).rejects.toThrowCode('KEY_FILE_UNSAFE')
    chmodSync(directory, 0o777)
    await expect(open({ directory })).rejects.toThrowCode('DATA_DIRECTORY_OPEN')
  })
})

describe('a state file', () => {
  /** Returns a directory with two tokens, each in a record of its own. */
  async function withTwoTokens() {
    const options = { directory: tempDir(), trustBundle, unlockKey: generateUnlockKey() }
    await using tokens = await openJoinTokens(options)
    const [, { token }] = [await tokens.create({ role: 'worker' }), await tokens.create({ role: 'worker' })]
    const path = join(options.directory, 'tokens.state')
    const count = async (content: string | Buffer): Promise<number | string> => {
      writeFileSync(path, content)
      try {
        await using again = await openJoinTokens(options)
        return again.list().length
      } catch (error) {
        return (error as { readonly code: string }).code
      }
    }
    return { options, path, token, count, bytes: readFileSync(path) }
  }

  it('with a changed byte is refused, or gives the same state', async () => {
    const { bytes, count } = await withTwoTokens()
    const lineEnds = [...bytes.keys()].filter((at) => bytes[at] === 0x0a)
    const places = [...bytes.keys()].filter((at) => at < 28 || at % 23 === 0)
    const results = new Set<number | string>()
    for (const at of [...places, ...lineEnds])
      results.add(await count(Buffer.from(bytes).fill(bytes[at]! ^ 0x40, at, at + 1)))
    expect(results).toEqual(new Set([2, 'STATE_FILE_DAMAGED', 'KEY_FILE_WRONG_KEY']))
  })

  it('with records that were swapped or left out is refused, and so is an empty file', async () => {
    const { bytes, count } = await withTwoTokens()
    const [header, first, second, third] = bytes.toString().split(/(?<=\n)/)
    for (const lines of [[header, first, third, second], [header, first, third], [header], []])
      expect(await count(lines.join(''))).toBe('STATE_FILE_DAMAGED')
    expect(await count(bytes.toString().replace(' 1 ', ' 2 '))).toBe('STATE_FILE_UNSUPPORTED_VERSION')
  })

  it.each([
    ['cut off', 'QUJD'],
    ['filled with zeros', 'QUJD\0\0\0'],
  ])('ignores a last write that is %s, and keeps working', async (_title, tail) => {
    const { options, path, token } = await withTwoTokens()
    appendFileSync(path, tail)
    writeFileSync(`${path}.tmp`, 'an interrupted snapshot')
    {
      await using tokens = await openJoinTokens(options)
      await tokens.redeem(token)
    }
    await using again = await openJoinTokens(options)
    expect(again.list().map(({ uses }) => uses)).toEqual([0, 1])
    expect(existsSync(`${path}.tmp`)).toBe(false)
  })

  it('gives no grant if the write fails, and recovers at the next write', async () => {
    const { options, path, token } = await withTwoTokens()
    await using tokens = await openJoinTokens(options)
    rmSync(path)
    await expect(tokens.redeem(token)).rejects.toThrowCode('DATA_DIRECTORY_MISSING')
    await tokens.redeem(token)
    await tokens.close()
    await using again = await openJoinTokens(options)
    expect(again.list().map(({ uses }) => uses)).toEqual([0, 1])
  })

  it('is replaced by a snapshot when it has grown', async () => {
    const [directory, clock] = [tempDir(), manualClock()]
    await using tokens = await openJoinTokens({ directory, trustBundle, clock })
    const made = await Promise.all(Array.from({ length: 220 }, async () => await tokens.create({ role: 'worker' })))
    await tokens.close()
    expect(readFileSync(join(directory, 'tokens.state'), 'utf8').split('\n').length).toBeLessThan(100)
    await using again = await openJoinTokens({ directory, trustBundle, clock })
    expect(
      again
        .list()
        .map(({ id }) => id)
        .toSorted(),
    ).toEqual(made.map(({ id }) => id).toSorted())
  })

  it('of one block does not open as another block', async () => {
    const { options, path } = await withTwoTokens()
    copyFileSync(path, join(options.directory, 'ca.state'))
    const { directory, unlockKey } = options
    await expect(openCa({ directory, unlockKey })).rejects.toThrowCode('STATE_FILE_DAMAGED')
  })
})

it('the stored samples of the three blocks open whole', async () => {
  const samples = join(import.meta.dirname, '../../../../vectors/identity/blocks-1')
  const known = JSON.parse(readFileSync(`${samples}.json`, 'utf8')) as Readonly<
    Record<'evicted' | 'nodeId' | 'token' | 'trustBundle' | 'unlockKey', string> & { now: number }
  >
  const shared = { directory: tempDir(), unlockKey: known.unlockKey, clock: manualClock(known.now) }
  copyData(samples, shared.directory)
  for (const name of readdirSync(samples)) chmodSync(join(shared.directory, name), 0o600)
  await using ca = await openCa(shared)
  await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  await using me = await openIdentity({ ...shared, ca })
  expect([ca.trustBundle, me.nodeId]).toEqual([known.trustBundle, known.nodeId])
  await expect(ca.sign(await newCsr(), { nodeId: known.evicted, role: 'worker' })).rejects.toThrowCode('NODE_EVICTED')
  await tokens.redeem(known.token)
  await ca.rotateRoot()
  expect(await ca.nodes()).toMatchObject([{ nodeId: me.nodeId, delaysRotation: true }])
  await until('the end of the rotation', () => me.trustBundle === ca.trustBundle && ca.nextRoot === null)
  expect(await ca.evict(me.nodeId)).toEqual({ revoked: 2 })
  expect(tokens.list().map(({ state }) => state)).toEqual(['exhausted', 'revoked'])
})

type RotationSamples = Record<'demoted' | 'unlockKey', string> & { now: number } & Record<
    'directory' | 'store',
    Record<'certificate' | 'nextRoot' | 'token' | 'trustBundle', string> & {
      files?: Record<string, string>
      records?: Record<string, string[]>
    }
  >

it.each(['directory', 'store'] as const)(
  'the stored samples of a rotation and a demotion in a %s open whole',
  async (kind) => {
    const known = JSON.parse(
      readFileSync(join(import.meta.dirname, '../../../../vectors/identity/blocks-2.json'), 'utf8'),
    ) as RotationSamples
    const { files, records, now, unlockKey, ...facts } = { ...known, ...known[kind] }
    const [directory, store] = [tempDir(), memoryStore()]
    for (const [name, text] of Object.entries<string>(files ?? {}))
      writeFileSync(join(directory, name), text, { mode: 0o600 })
    for (const [name, all] of Object.entries<string[]>(records ?? {}))
      for (const [index, text] of all.entries()) await store.append(name, index, Buffer.from(text, 'base64'))
    const shared = { ...(kind === 'store' ? { store } : { directory }), unlockKey, clock: manualClock(now) }
    await using ca = await openCa(shared)
    await using tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
    await using me = await openIdentity({ ...shared, ca })
    expect([ca.trustBundle, ca.nextRoot, me.certificate]).toEqual([
      facts.trustBundle,
      facts.nextRoot,
      facts.certificate,
    ])
    expect((await ca.nodes()).filter(({ delaysRotation }) => delaysRotation)).toMatchObject([
      { nodeId: facts.demoted, role: 'worker', awaitsRole: true },
    ])
    await tokens.redeem(facts.token)
    await ca.evict(facts.demoted)
    expect(ca.trustBundle).toBe(facts.nextRoot)
  },
)
