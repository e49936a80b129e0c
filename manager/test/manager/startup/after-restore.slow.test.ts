import { once } from 'node:events'
import type { HandledTask, Manager } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../../test/support/until.ts'

/** A manager with the secret `db`, and a node that reads the secret both directly and in a task. */
async function startCluster() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const open = async (): Promise<Manager> =>
    await bed.openManager({ directory: 'm', listen: '127.0.0.1:4242', networkKeys: true })
  const eventually = async (what: string, check: () => Promise<boolean> | boolean): Promise<void> => {
    await until(what, async () => {
      await bed.advance(1000)
      return await check()
    })
  }
  /** The length of each eviction list that the first node has received. */
  const heard: number[] = []
  let manager = await open()
  const join = async (directory: string) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await bed.openNode({
      directory,
      managers: [manager.address],
      token,
      onEvent: (one) => (directory === 'node' && one.event === 'evictions' ? heard.push(one.evictions) : 0),
    })
  }
  const node = await join('node')
  const tasks: HandledTask[] = []
  node.run(async (task, { signal }) => {
    tasks.push(task)
    for await (const _value of task.secrets.watch('db')) if (signal.aborted) return
    await once(signal, 'abort')
  })
  await manager.secrets.create({ name: 'db', value: 'january' })
  await manager.secrets.grant('db', { nodeId: node.id })
  await manager.tasks.create({ nodeId: node.id, spec: {}, secrets: { db: 'db' } })
  const values = async () => [String(await node.secrets.get('db')), String(tasks[0]?.secret('db'))]
  const delivered = async (value: string): Promise<void> => {
    await eventually(`the value ${value}`, async () => (await values()).every((one) => one === value))
  }
  await delivered('january')
  /** Makes a backup. The returned function restores the backup, and waits for the node. */
  const backUp = async () => {
    const reopen = async (): Promise<void> => {
      manager = await open()
      await eventually('the node', () => manager.nodes.inspect(node.id).state === 'ready')
    }
    await manager.close()
    const restore = await bed.backUp('m')
    await reopen()
    return async () => {
      await manager.close()
      await restore()
      await reopen()
    }
  }
  const update = async (...list: readonly string[]): Promise<void> => {
    for (const value of list) {
      await manager.secrets.update('db', value)
      await delivered(value)
    }
  }
  const conditions = async () => ((await manager.status()).conditions ?? []).map(({ kind }) => kind)
  return { bed, node, heard, manager: () => manager, join, eventually, values, delivered, backUp, update, conditions }
}

describe('after a restore', { timeout: 60_000 }, () => {
  it('a node and a task get new values of a secret, also after a second restore of the same backup', async () => {
    const { backUp, update, conditions } = await startCluster()
    const restore = await backUp()
    await update('february', 'leaked')
    await restore()
    await update('march', 'april', 'leaked again')
    await restore()
    await update('may')
    expect(await conditions()).toEqual([])
  })

  it.each([
    ['an update', async ({ secrets }: Manager) => await secrets.update('db', 'january')],
    ['an import', async ({ secrets }: Manager) => await secrets.import('db=january')],
  ])('status shows who keeps a lost value, until %s sets the value of the backup again', async (_, setAgain) => {
    const { manager, node, backUp, update, conditions, eventually, values, delivered } = await startCluster()
    const restore = await backUp()
    await update('february')
    await restore()
    await eventually('both conditions', async () => (await conditions()).length === 2)
    expect(manager().secrets.inspect('db').conditions).toMatchObject([
      { kind: 'task-held-back', secret: 'db', version: 1, nodeId: node.id },
      { kind: 'node-held-back', secret: 'db', version: 1, nodeId: node.id },
    ])
    expect(await values()).toEqual(['february', 'february'])
    await setAgain(manager())
    await delivered('january')
    expect(await conditions()).toEqual([])
    const { valueVersion } = manager().secrets.inspect('db')
    await setAgain(manager())
    expect(manager().secrets.inspect('db').valueVersion).toBe(valueVersion)
  })

  it('a rollback and a rotation of a secret reach the node and the task', async () => {
    const { manager, node, backUp, update, delivered } = await startCluster()
    await update('february')
    const restore = await backUp()
    await update('march', 'april')
    await restore()
    await manager().secrets.rollback('db')
    await delivered('january')
    await restore()
    const watching = (async () => {
      for await (const _value of node.secrets.watch('db'));
    })()
    watching.catch(() => undefined)
    await manager().secrets.rotate('db', { value: 'may', change: async () => await Promise.resolve() })
    await delivered('may')
  })

  it('stored versions are unchanged, and a new or unused secret counts on by one', async () => {
    const { bed, node, manager, backUp } = await startCluster()
    const before = manager().secrets.versions('db')
    await manager().secrets.create({ name: 'unused', value: 'one' })
    await (await backUp())()
    await bed.advance(1000)
    expect(manager().secrets.versions('db')).toEqual(before)
    await manager().secrets.create({ name: 'new', value: 'one' })
    await manager().secrets.grant('new', { nodeId: node.id })
    await node.secrets.get('new')
    for (const name of ['new', 'unused'])
      expect(await manager().secrets.update(name, 'two')).toMatchObject({ valueVersion: 2 })
  })

  it('a node learns of evictions after a second restore of the same backup', async () => {
    const { manager, heard, join, backUp, eventually } = await startCluster()
    const others = [await join('a'), await join('b'), await join('c')]
    const restore = await backUp()
    const evict = async (at: number): Promise<void> => {
      const before = heard.at(-1) ?? 0
      await manager().nodes.evict(others[at]!.id)
      await eventually('a longer list', () => (heard.at(-1) ?? 0) > before)
    }
    await restore()
    await evict(0)
    await evict(1)
    await restore()
    await evict(2)
    // The node has also reported the two evictions that the second restore has lost. A test copy could have signed them.
    const suspended = () => manager().nodes.list({ state: 'suspended' })
    await eventually('the report', () => suspended().length === 2)
    expect(suspended()).toMatchObject([{ id: others[0]!.id }, { id: others[1]!.id }])
    expect(manager().nodes.evictions().nodes).toMatchObject([{ id: others[2]!.id, reason: 'removed by the operator' }])
  })

  it('no number of a network key is used for a second key', async () => {
    const { bed, node, backUp, eventually } = await startCluster()
    const seen = new Map<number, Set<string>>()
    const following = (async () => {
      for await (const { keys } of node.networkKeys())
        for (const [number, key] of keys) seen.set(number, (seen.get(number) ?? new Set()).add(key.toString('hex')))
    })()
    following.catch(() => undefined)
    const rotate = async (): Promise<void> => {
      const before = seen.size
      await bed.advance(12 * 3_600_000)
      await eventually('a new key', () => seen.size > before || [...seen.values()].some(({ size }) => size > 1))
    }
    const restore = await backUp()
    for (let round = 0; round < 3; round += 1) {
      await rotate()
      await rotate()
      await restore()
    }
    expect([...seen.values()].filter(({ size }) => size > 1)).toEqual([])
    expect(Math.max(...seen.keys())).toBeLessThan(2 ** 32)
  })
})

it('a testbed backs up only a closed manager that it knows', async () => {
  await using bed = createTestbed()
  await expect(bed.backUp('m')).rejects.toThrow('give the directory of a manager')
  await bed.openManager({ directory: 'm', listen: '127.0.0.1:0' })
  await expect(bed.backUp('m')).rejects.toThrowCode('ALREADY_RUNNING')
})
