import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type Node, type NodeOptions, openManager, openNode } from 'leastwise'
import type { MetadataSource } from 'leastwise/trust'
import { createPublisher, directorySource, type Publisher, systemTrust } from 'leastwise/trust/node'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { callManager } from '../../../packages/operator/src/client.ts'

const DAY_MS = 24 * 60 * 60 * 1000
type AnyManager = Manager<Record<string, never>>

describe('a node that trusts only managers that its operators have signed', requires('tmpfs'), () => {
  let directory: string
  let manager: AnyManager
  let thief: AnyManager
  let publisher: Publisher
  let node: Node
  let now = Date.now
  let isSourceStuck = false
  /** The codes with which its connections ended. */
  const ends: string[] = []
  const place = (name: string): string => join(directory, name)
  const renew = async (data: string, { id }: AnyManager): Promise<unknown> =>
    await callManager(place(data), { path: 'node/renew', body: { node: id } })
  const source: MetadataSource = {
    fetch: async (name, maxBytes) =>
      isSourceStuck
        ? await new Promise<never>(() => undefined)
        : await directorySource(place('trust/public')).fetch(name, maxBytes),
  }
  const optionsFor = (name: string, managers: readonly string[]): NodeOptions => ({
    directory: place(name),
    managers,
    trust: {
      root: readFileSync(place('trust/public/root.json')),
      ...systemTrust({ file: place(`${name}-seen`), source }),
      now: () => now(),
    },
    onEvent: (event) => {
      if (event.event === 'disconnected') ends.push(event.code)
    },
  })
  const isReady = (): boolean => manager.nodes.list().some(({ id, state }) => id === node.id && state === 'ready')
  const sign = async (managers: readonly string[]): Promise<void> => {
    await publisher.setPolicy({ ...(await publisher.policy()), managers })
  }
  /** A task makes the node refresh its metadata. */
  const look = async (): Promise<string> => {
    const { id } = await manager.tasks.create({ nodeId: node.id, command: ['/bin/true'] })
    return id
  }

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    publisher = await createPublisher({ directory: place('trust'), wrapper: clearWrapper })
    manager = await openManager({ directory: place('manager'), listen: '127.0.0.1:0' })
    await sign([await manager.pinKey()])
    const { token } = await manager.tokens.create({ role: 'worker' })
    node = await openNode({ ...optionsFor('node', [manager.address]), token })
    // The thief has everything of the manager, including the CA key. After a renewal, its own key is not signed.
    copyData(place('manager'), place('stolen'))
    thief = await openManager({ directory: place('stolen'), listen: '127.0.0.1:0' })
    await renew('stolen', thief)
  })
  afterAll(async () => {
    await node.close()
    await thief.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('a node does not join a manager that the signed policy does not list, and keeps its token unused', async () => {
    const { token, id } = await thief.tokens.create({ role: 'worker' })
    const joining = openNode({ ...optionsFor('victim', [thief.address]), token })
    await expect(joining).rejects.toMatchObject({ code: 'MANAGER_UNSIGNED' })
    expect(thief.tokens.list().find((one) => one.id === id)).toMatchObject({ uses: 0 })
    // A node that trusts only the CA accepts the thief as a manager.
    const { trust: _, ...trusting } = optionsFor('trusting', [thief.address])
    await (await openNode({ ...trusting, token })).close()
  })

  it('a node can join with the correct trust root after a start with a wrong trust root has failed', async () => {
    await createPublisher({ directory: place('others'), wrapper: clearWrapper })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const right = { ...optionsFor('corrected', [manager.address]), token }
    const root = readFileSync(place('others/public/root.json'))
    const joining = openNode({ ...right, trust: { ...right.trust!, root } })
    await expect(joining).rejects.toMatchObject({
      code: 'MANAGER_UNSIGNED',
      message: expect.stringContaining('METADATA_UNSIGNED') as string,
    })
    await (await openNode(right)).close()
  })

  it('a node opens no session with a manager that the signed policy does not list', async () => {
    await node.close()
    ends.length = 0
    node = await openNode(optionsFor('node', [thief.address]))
    await until('he is refused', () => ends.includes('MANAGER_UNSIGNED'))
    expect(thief.nodes.list().find(({ id }) => id === node.id)?.state).not.toBe('ready')
    await node.close()
    node = await openNode(optionsFor('node', [manager.address]))
    await until('it is back', isReady)
  })

  it('a node disconnects from a manager that is removed from the signed policy, and reconnects when the policy lists the manager again', async () => {
    const key = await manager.pinKey()
    await sign(['0'.repeat(64)])
    ends.length = 0
    const task = await look()
    await until('it is away', () => !isReady())
    await sign([key])
    await until('it is back', isReady)
    await manager.tasks.remove(task)
    expect(ends.filter((code) => code !== 'MANAGER_UNSIGNED').length).toBeLessThanOrEqual(1)
  })

  it("a node accepts a manager's renewed certificate only if the signed policy lists the certificate's key", async () => {
    const serial = (): string | null | undefined => manager.nodes.list().find(({ id }) => id === manager.id)?.serial
    const [key, before] = [await manager.pinKey(), serial()]
    const shorter = { certLifetimeMs: 30 * DAY_MS }
    await callManager(place('manager'), { path: 'cluster/update', body: shorter })
    await until('the manager has renewed', () => serial() !== before)
    expect(await manager.pinKey()).toBe(key)
    expect(await renew('manager', manager)).toEqual({ id: manager.id, unpinned: true })
    const next = await manager.pinKey()
    expect(next).not.toBe(key)
    await sign([next])
  })

  it('a node trusts no manager after the signed policy expires, even if the metadata source is unreachable', async () => {
    // The node refreshes its metadata before it answers, so it knows the last list.
    await manager.tasks.ended(await look())
    isSourceStuck = true
    now = () => Date.now() + 15 * DAY_MS
    const task = await look()
    await until('it is away', () => !isReady())
    now = Date.now
    await until('it is back', isReady)
    await manager.tasks.remove(task)
  })
})
