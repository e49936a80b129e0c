import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type Node, type NodeOptions, openManager, openNode } from 'leastwise'
import type { NodeCredentials } from 'leastwise/swarm'
import type { ManagerLink } from 'leastwise/swarm/node'
import { createTestbed } from 'leastwise/testing'
import { createPublisher, type Publisher, systemTrust } from 'leastwise/trust/node'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { createMetadataPort } from '../../../packages/manager/src/server/public-metadata.ts'
import { openTrustPolicy } from '../../../packages/peer/src/trust/node-trust.ts'
import { openMetadataVerifiedMarker } from '../../../packages/peer/src/trust/trust-mark.ts'

const DAY_MS = 24 * 60 * 60 * 1000
const HELLO = ['/bin/echo', 'hello']

describe('a node that gets the signed metadata from its managers', requires('tmpfs'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  let publisher: Publisher
  let node: Node
  let later = 0
  const place = (name: string): string => join(directory, name)
  const optionsFor = (name: string): NodeOptions => ({
    directory: place(name),
    managers: [manager.address],
    trust: {
      root: readFileSync(place('trust/public/root.json')),
      ...systemTrust({ file: place(`${name}-seen`) }),
      now: () => Date.now() + later,
    },
  })
  /** Copies the published metadata, or an earlier copy of it, to the manager's directory. */
  const bring = (from = 'trust/public'): void => {
    rmSync(place('given'), { recursive: true, force: true })
    copyData(place(from), place('given'))
  }
  const outcome = async (command: readonly string[]): Promise<string> => {
    const { id } = await manager.tasks.create({ nodeId: node.id, command })
    const { state, message } = await manager.tasks.ended(id)
    return `${state}: ${message}`
  }
  const isReady = (): boolean => manager.nodes.list().some(({ id, state }) => id === node.id && state === 'ready')

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    publisher = await createPublisher({ directory: place('trust'), wrapper: clearWrapper })
    await publisher.sign({ greet: { command: HELLO } })
    bring()
    manager = await openManager({ directory: place('manager'), listen: '127.0.0.1:0', trustPublic: place('given') })
    await publisher.setPolicy({ ...(await publisher.policy()), managers: [await manager.pinKey()] })
    bring()
    const { token } = await manager.tokens.create({ role: 'worker' })
    node = await openNode({ ...optionsFor('node'), token })
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('a node that gets signed metadata from its managers runs only signed programs', async () => {
    expect(await outcome(HELLO)).toBe('complete: complete')
    expect(await outcome(['/bin/echo', 'bye'])).toContain('rejected: TASK_UNTRUSTED: NOT_SIGNED')
  })

  it('a node that gets signed metadata from its managers needs only the SHA-256 digest of the trust root to start', async () => {
    await node.close()
    const { trust, ...options } = optionsFor('node')
    const { root } = await publisher.status()
    node = await openNode({ ...options, trust: { ...trust!, root } })
    expect(await outcome(HELLO)).toBe('complete: complete')
    const { token } = await manager.tokens.create({ role: 'worker' })
    await (
      await openNode({ ...optionsFor('by-digest'), trust: { ...optionsFor('by-digest').trust!, root }, token })
    ).close()
  })

  it('a node refuses signed metadata that is older than the metadata it already has', async () => {
    copyData(place('given'), place('older'))
    await publisher.sign({ greet: null })
    bring()
    expect(await outcome(HELLO)).toContain('NOT_SIGNED')
    bring('older')
    expect(await outcome(HELLO)).toMatch(/NOT_SIGNED: .*METADATA_ROLLED_BACK/)
    await publisher.sign({ greet: { command: HELLO } })
    bring()
    expect(await outcome(HELLO)).toBe('complete: complete')
  })

  it('a node disconnects from all managers if they withhold metadata updates for too long, and reconnects when an update arrives', async () => {
    later = 15 * DAY_MS
    const { id } = await manager.tasks.create({ nodeId: node.id, command: HELLO })
    await until('it is away', () => !isReady())
    later = 0
    await publisher.renew()
    bring()
    await until('it is back', isReady)
    await manager.tasks.remove(id)
  })

  it('a node fails to start while no signed metadata is available, and keeps its identity for a later start', async () => {
    rmSync(place('given'), { recursive: true })
    const { token, id } = await manager.tokens.create({ role: 'worker' })
    await expect(openNode({ ...optionsFor('early'), token })).rejects.toMatchObject({
      code: 'MANAGER_UNSIGNED',
      message: expect.stringContaining('METADATA_MISSING') as string,
    })
    bring()
    await (await openNode(optionsFor('early'))).close()
    expect(manager.tokens.list().find((one) => one.id === id)).toMatchObject({ uses: 1 })
  })

  it('a node does not start with a manager that the signed policy does not list, even if that manager serves the metadata', async () => {
    const other = await openManager({ directory: place('other'), listen: '127.0.0.1:0', trustPublic: place('given') })
    const { token } = await other.tokens.create({ role: 'worker' })
    const refusals: string[] = []
    const stop = new AbortController()
    const opening = openNode({
      ...{ ...optionsFor('victim'), managers: [other.address], token, signal: stop.signal },
      onEvent: (event) => {
        if (event.event === 'disconnected') refusals.push(event.code)
      },
    })
    await until('it refuses him', () => refusals.includes('MANAGER_UNSIGNED'))
    expect(other.nodes.list().filter(({ role, state }) => role === 'worker' && state === 'ready')).toEqual([])
    stop.abort()
    await expect(opening).rejects.toThrow()
    await other.close()
  })
})

it('in a testbed, a node starts as soon as a manager has all the signed metadata', async () => {
  const home = mkdtempSync(join(tmpdir(), 'lw-'))
  const publisher = await createPublisher({ directory: join(home, 'trust'), wrapper: clearWrapper })
  const old = join(home, 'old')
  mkdirSync(old)
  cpSync(join(home, 'trust/public/root.json'), join(old, 'root.json'))
  await publisher.sign({ greet: { command: HELLO } })
  await using testbed = createTestbed()
  const open = { directory: join(home, 'manager'), listen: '127.0.0.1:4242' }
  const manager = await testbed.openManager({ ...open, trustPublic: old })
  const root = readFileSync(join(old, 'root.json'))
  const options = {
    ...{ directory: join(home, 'node'), managers: [manager.address] },
    trust: { root, ...systemTrust({ file: join(home, 'seen') }) },
  }
  const { token } = await manager.tokens.create({ role: 'worker' })
  await expect(testbed.openNode({ ...options, token })).rejects.toMatchObject({ code: 'MANAGER_UNSIGNED' })
  await manager.close()
  const better = await testbed.openManager({ ...open, trustPublic: join(home, 'trust/public') })
  const node = await testbed.openNode(options)
  const outcomes = [HELLO, ['/bin/echo', 'bye']].map(async (command) => {
    const { id } = await better.tasks.create({ nodeId: node.id, command })
    return (await better.tasks.ended(id)).state
  })
  expect(await Promise.all(outcomes)).toEqual(['complete', 'rejected'])
  // The node polls for new signatures on the testbed's clock.
  const seen = readFileSync(join(home, 'seen'))
  await publisher.sign({ leave: { command: ['/bin/echo', 'bye'] } })
  await testbed.advance(6 * 60_000)
  await until('the next look', () => !seen.equals(readFileSync(join(home, 'seen'))))
  await testbed.close()
  rmSync(home, { recursive: true })
})

it('a node starts if one manager serves the signed metadata, even if another manager withholds the metadata', async () => {
  const home = mkdtempSync(join(tmpdir(), 'lw-'))
  const publisher = await createPublisher({ directory: join(home, 'trust'), wrapper: clearWrapper })
  await publisher.sign({ greet: { command: HELLO } })
  const root = readFileSync(join(home, 'trust/public/root.json'))
  const { read } = createMetadataPort(join(home, 'trust/public'))
  const asked = new Set<string>()
  const openLink = (address: string): ManagerLink => {
    asked.add(address)
    const fetch = async function* ({ name }: { readonly name: string }) {
      if (address === 'good:1')
        for await (const part of read(name, { signal: new AbortController().signal })) yield { part }
    }
    return { metadata: { fetch }, [Symbol.dispose]: () => undefined } as unknown as ManagerLink
  }
  const over = new AbortController()
  const policy = await openTrustPolicy(
    { root, ...systemTrust({ file: join(home, 'seen') }) },
    openMetadataVerifiedMarker(home),
    over.signal,
    {
      credentials: async () => await Promise.resolve({} as NodeCredentials),
      managers: () => ['bad:1', 'good:1'],
      openLink,
    },
  )
  expect(policy?.repository()).not.toBeNull()
  expect([...asked]).toEqual(['bad:1', 'good:1'])
  over.abort()
  rmSync(home, { recursive: true })
})

describe("a manager's directory of signed metadata", () => {
  it('the manager serves only the JSON files inside the directory', async () => {
    const home = mkdtempSync(join(tmpdir(), 'lw-'))
    const given = join(home, 'public')
    mkdirSync(join(given, 'directory.json'), { recursive: true })
    for (const path of ['secret.json', 'public/root.json', 'public/notes.txt']) writeFileSync(join(home, path), path)
    const { read } = createMetadataPort(given)
    const textOf = async (name: string): Promise<string> => {
      const parts: Uint8Array[] = []
      for await (const part of read(name, { signal: new AbortController().signal })) parts.push(part)
      return Buffer.concat(parts).toString()
    }
    expect(await textOf('root.json')).toBe('public/root.json')
    for (const name of [
      '../secret.json',
      join(home, 'secret.json'),
      'notes.txt',
      'directory.json',
      '1.root.json',
      '',
      '\0.json',
    ])
      expect(await textOf(name)).toBe('')
    expect(() => createMetadataPort(home)).toThrowCode('USAGE')
    rmSync(home, { recursive: true })
  })
})
