import { setTimeout as pause } from 'node:timers/promises'
import type { Node, NodeEvent } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { storingSource } from '../../cluster/support/source-bench.ts'

const LISTEN = '127.0.0.1:4242'
const soon = async (check: () => unknown): Promise<unknown> => await vi.waitFor(check, { timeout: 20_000, interval: 2 })

/** A manager with the secret `smtp`, which is granted to the zone `agents`. */
async function cluster() {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const events: NodeEvent[] = []
  const source = storingSource({ mail: 'first' })
  const sources = { store: { read: source.read } }
  const openManager = async () => await testbed.openManager({ directory: 'manager', listen: LISTEN, sources })
  const manager = await openManager()
  await manager.secrets.create({ name: 'smtp', value: 'value one' })
  await manager.secrets.grant('smtp', { zone: 'agents' })
  const reopen = async (directory: string, token?: string): Promise<Node> =>
    await testbed.openNode({
      directory,
      managers: [LISTEN],
      onEvent: (event) => events.push(event),
      ...(token === undefined ? {} : { token }),
    })
  const join = async (directory: string, zone = 'agents'): Promise<Node> =>
    await reopen(directory, (await manager.tokens.create({ role: 'worker', zone })).token)
  /** Moves the clock until a call has settled. */
  const drive = async <Result>(call: Promise<Result>, stepMs = 5000): Promise<Result> => {
    const settled = Promise.allSettled([call]).then(() => true)
    while (!(await Promise.race([settled, pause(5, false)]))) await testbed.advance(stepMs)
    return await call
  }
  const receiptsOf = ({ id }: Node): readonly string[] =>
    manager.secrets.receipts().flatMap(({ nodeId, state, version }) => (nodeId === id ? `${state} ${version}` : []))
  return { testbed, manager, source, events, openManager, reopen, join, drive, receiptsOf }
}

const accept = async (): Promise<void> => {
  await pause(0)
}

const read = async (node: Node, name = 'smtp'): Promise<string> => String(await node.secrets.get(name))

/** Collects the values of a watch, and at last how it has ended. */
function watched(node: Node, options = {}): readonly string[] {
  const seen: string[] = []
  const loop = async (): Promise<void> => {
    for await (const value of node.secrets.watch('smtp', options)) seen.push(String(value))
  }
  loop().then(
    () => seen.push('ended'),
    (error: unknown) => seen.push(String((error as { readonly code?: string }).code)),
  )
  return seen
}

describe('secret grants to zones and nodes', () => {
  it('a node can read a secret as soon as the secret is granted, and each read returns a separate copy of the value', async () => {
    const { manager, join } = await cluster()
    const [node, other] = [await join('a'), await join('b', 'web')]
    ;(await node.secrets.get('SMTP')).fill(0)
    expect(await read(node)).toBe('value one')
    await expect(read(other)).rejects.toMatchObject({ code: 'SECRET_NOT_GRANTED' })
    const { grants } = await manager.secrets.grant('smtp', { nodeId: other.id.slice(0, 12) })
    expect(await read(other)).toBe('value one')
    expect(grants).toEqual([{ zone: 'agents' }, { nodeId: other.id }])
    expect(JSON.stringify(await manager.status())).not.toContain('secrets-unused')
  })

  it('a node without a grant cannot find out whether a secret exists', async () => {
    const { manager, join } = await cluster()
    await manager.secrets.create({ name: 'other', value: 'x' })
    const node = await join('a')
    const [hidden, missing] = await Promise.allSettled([read(node, 'other'), read(node, 'missing')])
    expect(hidden).toMatchObject({ reason: { code: 'SECRET_NOT_GRANTED' } })
    expect(hidden).toEqual(missing)
    await expect(read(node, 'no name')).rejects.toMatchObject({ code: 'SECRET_NAME_INVALID' })
    await expect(node.secrets.get(1 as never)).rejects.toThrow(TypeError)
  })

  it('granting a secret twice has no further effect, and a granted secret cannot be removed or replaced', async () => {
    const { manager } = await cluster()
    const before = manager.secrets.receipts()
    expect((await manager.secrets.grant('smtp', { zone: 'agents' })).grants).toEqual([{ zone: 'agents' }])
    expect(manager.secrets.receipts()).toEqual(before)
    expect(before).toMatchObject([{ state: 'granted', zone: 'agents', secret: 'smtp' }])
    await expect(manager.secrets.remove('smtp')).rejects.toMatchObject({ code: 'SECRET_IN_USE' })
    const replacing = manager.secrets.create({ name: 'smtp', value: 'new', replace: true })
    await expect(replacing).rejects.toMatchObject({ code: 'SECRET_IN_USE' })
    await manager.secrets.grant('smtp', { zone: 'web' })
    for (const _ of [1, 2])
      expect((await manager.secrets.revoke('smtp', { zone: 'agents' })).grants).toEqual([{ zone: 'web' }])
    for (const _ of [1, 2]) expect(await manager.secrets.revoke('smtp')).not.toHaveProperty('grants')
    await manager.secrets.remove('smtp')
  })

  it('secrets.revoke returns nothingRevoked if no grant matches', async () => {
    const { secrets } = (await cluster()).manager
    const answers = [
      await secrets.revoke('smtp', { zone: 'agent' }),
      await secrets.revoke('smtp', { zone: 'agents' }),
      await secrets.revoke('smtp'),
    ]
    expect(answers.map(({ nothingRevoked }) => nothingRevoked)).toEqual([true, undefined, true])
  })

  it("a grant must name exactly one zone or node, and must respect the secret's zone and service restrictions", async () => {
    const { manager, join } = await cluster()
    const node = await join('a')
    await manager.secrets.create({ name: 'zoned', value: 'x', zone: 'web' })
    await manager.secrets.create({ name: 'served', value: 'x', service: 'api' })
    const refusals = [
      ['zoned', { zone: 'agents' }, 'SECRET_WRONG_ZONE'],
      ['zoned', { nodeId: node.id }, 'SECRET_WRONG_ZONE'],
      ['served', { zone: 'agents' }, 'SECRET_WRONG_SERVICE'],
      ['missing', { zone: 'agents' }, 'NOT_FOUND'],
      ['smtp', { nodeId: 'missing' }, 'NOT_FOUND'],
      ['smtp', {}, 'USAGE'],
      ['smtp', { zone: 'agents', nodeId: node.id }, 'USAGE'],
    ] as const
    for (const [name, to, code] of refusals)
      await expect(manager.secrets.grant(name, to as never)).rejects.toMatchObject({ code })
    await expect(manager.secrets.revoke('smtp', { zone: undefined } as never)).rejects.toThrow(TypeError)
    await expect(manager.secrets.revoke('smtp', { nodeId: node.id })).rejects.toThrow('by the grant to its zone')
    await manager.secrets.grant('smtp', { nodeId: node.id })
    await expect(manager.secrets.revoke('smtp', { nodeId: node.id })).rejects.toThrow('by the grant to its zone')
    await manager.secrets.grant('zoned', { zone: 'web' })
  })

  it('a node cannot read an expired secret value, unless the node had read the value before the expiry', async () => {
    const { testbed, manager, join } = await cluster()
    const [early, late] = [await join('a'), await join('b')]
    await manager.secrets.update('smtp', 'value two', { expiresInMs: 60_000 })
    await read(early)
    await testbed.advance(61_000)
    await expect(read(late)).rejects.toMatchObject({ code: 'SECRET_EXPIRED' })
    expect(await read(early)).toBe('value two')
  })

  it('a node can read at most 500 granted secrets at the same time', async () => {
    const { manager, join } = await cluster()
    const names = Array.from({ length: 500 }, (_, at) => `S${at}`)
    await manager.secrets.import(names.map((name) => `${name}=of ${name}`).join('\n'))
    await Promise.all(names.map(async (name) => await manager.secrets.grant(name, { zone: 'agents' })))
    const node = await join('a')
    expect(await Promise.all(names.map(async (name) => await read(node, name)))).toEqual(
      names.map((name) => `of ${name}`),
    )
    await expect(read(node)).rejects.toMatchObject({ code: 'NODE_FULL' })
    await manager.secrets.revoke('S0')
    expect(await read(node)).toBe('value one')
  })
})

describe('a node that reads a granted secret', () => {
  it('secrets.watch yields each update and rollback until the grant is revoked', async () => {
    const { manager, join, receiptsOf, events } = await cluster()
    const node = await join('a')
    const seen = watched(node)
    await soon(() => {
      expect(receiptsOf(node)).toEqual(['granted 1', 'held 1', 'taken 1'])
    })
    await manager.secrets.update('smtp', 'value two')
    await soon(() => {
      expect(manager.secrets.inspect('smtp').versions[0]).toMatchObject({ taken: [node.id] })
    })
    await manager.secrets.rollback('smtp')
    await soon(() => {
      expect(receiptsOf(node)).toContain('taken 3')
    })
    await manager.secrets.revoke('smtp', { zone: 'agents' })
    await soon(() => {
      expect(seen).toEqual(['value one', 'value two', 'value one', 'SECRET_NOT_GRANTED'])
    })
    await soon(() => {
      expect(receiptsOf(node).filter((one) => one.startsWith('wiped'))).toHaveLength(3)
    })
    await expect(read(node)).rejects.toMatchObject({ code: 'SECRET_NOT_GRANTED' })
    await manager.secrets.grant('smtp', { zone: 'agents' })
    expect(await read(node)).toBe('value one')
    expect(JSON.stringify([events, manager.secrets.receipts()])).not.toMatch(/value (one|two)/)
  })

  it('secrets.watch yields the new value when the secret changes at its external source', async () => {
    const { manager, source, join, drive } = await cluster()
    await manager.secrets.create({ name: 'MAIL', from: 'store:mail' })
    await manager.secrets.grant('MAIL', { zone: 'agents' })
    const values = (await join('a')).secrets.watch('MAIL')
    expect(String((await values.next()).value)).toBe('first')
    source.values['mail'] = 'second'
    expect(String((await drive(values.next())).value)).toBe('second')
    await expect(manager.secrets.import('MAIL=third')).rejects.toThrow('MAIL: the value of this secret comes from')
  })

  it('a node with two grants for a secret keeps the secret when one grant is revoked', async () => {
    const { manager, join } = await cluster()
    const node = await join('a')
    await manager.secrets.grant('smtp', { nodeId: node.id })
    const seen = watched(node)
    await soon(() => {
      expect(seen).toHaveLength(1)
    })
    await manager.secrets.revoke('smtp', { zone: 'agents' })
    await manager.secrets.update('smtp', 'value two')
    await soon(() => {
      expect(seen).toEqual(['value one', 'value two'])
    })
  })

  it('secrets.watch ends when its abort signal fires or the node closes, and the node then no longer holds the secret value', async () => {
    const { join, receiptsOf } = await cluster()
    const node = await join('a')
    const stop = new AbortController()
    const [stopped, closed] = [watched(node, { signal: stop.signal }), watched(node)]
    await soon(() => {
      expect(receiptsOf(node)).toContain('taken 1')
    })
    stop.abort()
    await soon(() => {
      expect([stopped, closed]).toEqual([['value one', 'ended'], ['value one']])
    })
    await node.close()
    expect([closed.at(-1), receiptsOf(node).at(-1)]).toEqual(['ended', 'wiped 1'])
    await expect(read(node)).rejects.toMatchObject({ code: 'NODE_CLOSED' })
  })

  it('a node returns the cached secret value while the manager is down, and gets updates after the manager restarts', async () => {
    const { manager, join, openManager, drive } = await cluster()
    const node = await join('a')
    await read(node)
    await manager.close()
    expect(await read(node)).toBe('value one')
    await expect(drive(read(node, 'other'))).rejects.toMatchObject({ code: 'MANAGER_UNREACHABLE' })
    const signal = AbortSignal.timeout(1)
    await expect(node.secrets.get('other', { signal })).rejects.toMatchObject({ name: 'TimeoutError' })
    const next = node.secrets.watch('smtp')
    await next.next()
    await (await openManager()).secrets.update('smtp', 'value two')
    expect(String((await drive(next.next())).value)).toBe('value two')
  })

  it('a node that was offline during the revocation of a grant is notified when the node reconnects', async () => {
    const { testbed, manager, join, drive } = await cluster()
    const node = await join('a')
    const values = node.secrets.watch('smtp')
    await values.next()
    const reconnect = testbed.disconnect(node)
    await manager.secrets.revoke('smtp')
    reconnect()
    await expect(drive(values.next())).rejects.toMatchObject({ code: 'SECRET_NOT_GRANTED' })
  })

  it('a node does not pass a granted secret to its tasks', async () => {
    const { manager, join, events } = await cluster()
    const node = await join('a')
    await read(node)
    node.run((task) => ({ message: String(task.secret('smtp')) }))
    const { id } = await manager.tasks.create({ spec: 1, nodeId: node.id })
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'failed' })
    expect(events.filter(({ event }) => event === 'secret-refused')).toEqual([])
    expect(await read(node)).toBe('value one')
  })

  it('a node that reads the same secret version after every restart causes at most ten "granted" receipts', async () => {
    const { join, reopen, receiptsOf, drive } = await cluster()
    let node = await join('a')
    for (let start = 1; start <= 11; start += 1) {
      await drive(read(node), 1000)
      await node.close()
      node = await reopen('a')
    }
    expect(receiptsOf(node).filter((one) => one === 'granted 1')).toHaveLength(10)
  })

  it('secrets.explain and nodes.blastRadius count a granted secret for a node, even if the node never confirmed receiving the value', async () => {
    const { testbed, manager, join } = await cluster()
    const [node, idle] = [await join('a'), await join('b')]
    const stolen = async ({ id }: Node): Promise<readonly string[]> =>
      (await manager.nodes.blastRadius(id)).flatMap((step) => (step.kind === 'secret' ? step.id : []))
    await read(node)
    expect(manager.secrets.explain('smtp').readers).toEqual(
      expect.arrayContaining([
        { kind: 'node', id: node.id, why: 'it reads the secret by a grant' },
        { kind: 'workers', zone: 'agents', count: 2, why: 'the secret is granted to the zone' },
      ]),
    )
    expect(await stolen(idle)).toEqual(['smtp'])
    testbed.disconnect(node)
    await manager.secrets.update('smtp', 'value two')
    await manager.secrets.revoke('smtp')
    expect([await stolen(node), await stolen(idle)]).toEqual([['smtp'], []])
    await manager.nodes.evict(node.id)
    expect(await stolen(node)).toEqual(['smtp'])
    await manager.secrets.update('smtp', 'value three')
    expect(await stolen(node)).toEqual([])
  })

  it('evicting a node removes the secret value from the node, and deletes the grants for that node id', async () => {
    const { manager, join, drive } = await cluster()
    const node = await join('a')
    await manager.secrets.grant('smtp', { nodeId: node.id })
    await read(node)
    await manager.nodes.evict(node.id)
    await drive(node.closed)
    await expect(read(node)).rejects.toMatchObject({ code: 'NODE_EVICTED' })
    expect(manager.secrets.inspect('smtp')).toMatchObject({ grants: [{ zone: 'agents' }], versions: [{ granted: [] }] })
  })
})

describe('the rotation of a granted secret', () => {
  it('the rotation waits for nodes that watch the secret, but not for nodes that are closed or never read the secret', async () => {
    const { manager, join } = await cluster()
    const [node, closed] = [await join('a'), await join('b'), await join('c')]
    const seen = watched(node)
    await Promise.all([read(node), read(closed)])
    await closed.close()
    let during: readonly string[] = []
    const change = async (): Promise<void> => {
      during = [await read(node), await read(node, 'smtp.next')]
    }
    const { rotation } = await manager.secrets.rotate('smtp', { value: 'value two', change })
    expect(rotation).toEqual({ value: 'new', unconfirmed: [] })
    expect([during, seen]).toEqual([0, 1].map(() => ['value one', 'value two']))
    await soon(async () => {
      expect(await read(node, 'smtp.previous').catch(() => null)).toBeNull()
    })
  })

  it('the rotation stops if a node has not read the new value, and can continue after the node reads it', async () => {
    const { manager, join, drive, receiptsOf } = await cluster()
    const node = await join('a')
    await read(node)
    const rotating = manager.secrets.rotate('smtp', { value: 'value two', change: accept })
    await soon(() => {
      expect(manager.secrets.inspect('smtp').valueVersion).toBe(2)
    })
    await expect(drive(rotating)).rejects.toThrow(`these nodes have the new value and have not read it: ${node.id}`)
    expect([await read(node), await read(node, 'smtp.previous')]).toEqual(['value two', 'value one'])
    await soon(() => {
      expect(receiptsOf(node)).toContain('taken 2')
    })
    const { rotation } = await manager.secrets.rotate('smtp', { unfinished: 'continue' })
    expect(rotation).toEqual({ value: 'new', unconfirmed: [] })
  })

  it('the rotation does not wait for a restarted node that has not read the secret since its restart', async () => {
    const { testbed, manager, join, reopen, drive } = await cluster()
    const node = await join('a')
    await read(node)
    const reconnect = testbed.disconnect(node)
    await drive(node.close())
    reconnect()
    const readers = (): unknown => manager.secrets.inspect('smtp').versions[0]?.granted
    expect(readers()).toEqual([node.id])
    await drive(reopen('a'))
    await drive(
      soon(() => {
        expect(readers()).toEqual([])
      }),
    )
    const { rotation } = await manager.secrets.rotate('smtp', { change: accept })
    expect(rotation?.value).toBe('new')
  })
})
