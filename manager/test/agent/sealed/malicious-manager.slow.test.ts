import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type NodeEvent, openManager, openNode } from 'leastwise'
import { systemClock } from 'leastwise/identity/node'
import type { AssignedSecret, AssignmentSet, Task } from 'leastwise/swarm'
import { openManagerLink } from 'leastwise/swarm/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encrypt } from '../../../../blocks/trust/src/node/sealed/age.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { openAgentWithDependencies } from '../../../packages/agent/src/api/open-with-dependencies.ts'
import { SEALED_LABEL } from '../../../packages/contract/src/labels.ts'
import { decodeAssignmentSet, encodeAssignmentSet } from '../../../packages/swarm/src/wire/assignments.ts'
import { operate, refusalCode } from '../../cluster/support/operator-command.ts'

/** How the manager changes its assignments before they reach the node. */
interface Forgery {
  secret?: (secret: AssignedSecret) => AssignedSecret
  task?: (task: Task) => Task
}

const forge = (set: AssignmentSet, { secret = (one) => one, task = (one) => one }: Forgery): AssignmentSet => ({
  ...set,
  changes: set.changes.map((change) => {
    if (change.action === 'remove') return change
    const { item } = change
    return {
      ...change,
      item: item.kind === 'task' ? { ...item, task: task(item.task) } : { ...item, secret: secret(item.secret) },
    }
  }),
})

const TASK = { handler: 'bill', secrets: { db: 'db', url: 'url' } }

/** Opens a real manager. The test chooses its metadata and its assignments, from a node's first request on. */
async function takeOverManager() {
  const [zone, directory] = [await createSealingZone(), tempDir()]
  const serve = (from = zone.published): void => {
    rmSync(join(directory, 'served'), { recursive: true, force: true })
    copyData(from, join(directory, 'served'))
  }
  const keepMetadata = (name: string): string => {
    copyData(zone.published, join(directory, name))
    return join(directory, name)
  }
  await zone.publisher.sign({ bill: { handler: 'bill', sealed: { db: 'db' }, secrets: { url: 'url' }, zone: 'pay' } })
  const beforeSealing = keepMetadata('before')
  const old = await zone.seal('db', 'old')
  const oldMetadata = keepMetadata('old')
  const value = randomBytes(16).toString('hex')
  const [sealed, other] = [await zone.seal('db', value), await zone.seal('api', 'of api')]
  serve()
  const manager = await openManager({
    directory: join(directory, 'manager'),
    listen: '127.0.0.1:0',
    trustPublic: join(directory, 'served'),
  })
  onTestFinished(manager.close)
  await manager.secrets.create({ name: 'db', sealed })
  await manager.secrets.create({ name: 'url', value: 'https://pay.example' })
  await manager.secrets.grant('db', { zone: 'pay' })

  const openVictim = async (forgery: Forgery = {}) => {
    const [events, seen] = [[] as NodeEvent[], [] as string[]]
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    const options = {
      directory: join(tempDir(), 'node'),
      managers: [manager.address],
      token,
      readerKey: zone.readerKey,
    }
    const time = { laterMs: 0 }
    const agent = await openAgentWithDependencies(
      'openAgent',
      { ...options, onEvent: (one) => void events.push(one) },
      {
        clock: { sleep: systemClock.sleep, now: () => Date.now() + time.laterMs },
        openLink: (...given) => {
          const link = openManagerLink(...given)
          const assignments: typeof link.dispatcher.assignments = async function* (...request) {
            for await (const message of link.dispatcher.assignments(...request))
              yield encodeAssignmentSet(forge(decodeAssignmentSet(message), forgery))
          }
          return { ...link, dispatcher: { ...link.dispatcher, assignments } }
        },
      },
    )
    onTestFinished(agent.close)
    agent.run('bill', (task) => void seen.push(`${String(task.secret('db'))} ${String(task.secret('url'))}`))
    await until('the function', () => manager.nodes.inspect(agent.id).runs?.handlers.includes('bill') === true)
    const nextRefusal = async (act: () => Promise<unknown>): Promise<string | undefined> => {
      const from = events.length
      const acting = act()
      const event = await until(
        'a refusal',
        () =>
          events
            .slice(from)
            .find(
              (one) => (one.event === 'secret-refused' && one.reason === 'not-signed') || one.event === 'task-rejected',
            ) ?? null,
      )
      await acting
      return 'code' in event ? event.code : undefined
    }
    return {
      agent,
      events,
      seen,
      time,
      nextRefusal,
      /** Starts the signed task, and returns the code with which the node refuses it. */
      refusalOfTask: async () => {
        const code = await nextRefusal(async () => await manager.tasks.create({ ...TASK, nodeId: agent.id }))
        for (const { id } of manager.tasks.list()) await manager.tasks.remove(id)
        return code
      },
      refusalOfGrant: async () =>
        await nextRefusal(async () => {
          agent.secrets.get('db').then(
            (got) => seen.push(String(got)),
            () => undefined,
          )
          await Promise.resolve()
        }),
    }
  }
  return {
    ...zone,
    data: join(directory, 'manager'),
    manager,
    serve,
    openVictim,
    value,
    sealed,
    old,
    other,
    oldMetadata,
    beforeSealing,
  }
}

const withValue = (value: Uint8Array, labels?: AssignedSecret['labels']): Forgery => ({
  secret: (secret) =>
    secret.name === 'db' ? { ...secret, labels: labels ?? secret.labels, value: Uint8Array.from(value) } : secret,
})

const withContainer = (change: (container: Task['container']) => Partial<Task['container']>): Forgery => ({
  task: (task) => ({ ...task, container: { ...task.container, ...change(task.container) } }),
})

describe('a malicious manager and a sealed secret', () => {
  it('cannot give a new node a swapped, forged, plain or older value', async () => {
    const { openVictim, old, other, published, manager, value } = await takeOverManager()
    const targets = readdirSync(published)
      .filter((name) => name.endsWith('.targets.json'))
      .at(-1)!
    const { signed } = JSON.parse(readFileSync(join(published, targets), 'utf8')) as {
      signed: { targets: Record<string, { custom: { leastwise: { recipient: string } } }> }
    }
    const forged = await encrypt(signed.targets['zones/pay']!.custom.leastwise.recipient, 'forged')
    const plain = Buffer.from('plain')
    for (const forgery of [
      withValue(other),
      withValue(forged),
      withValue(old),
      withValue(plain),
      withValue(plain, { 'leastwise.version': '1' }),
    ]) {
      const { refusalOfTask, refusalOfGrant, seen } = await openVictim(forgery)
      expect([await refusalOfTask(), await refusalOfGrant(), seen]).toEqual([
        'SEALED_VALUE_REFUSED',
        'SEALED_VALUE_REFUSED',
        [],
      ])
    }
    const { agent, seen } = await openVictim()
    await manager.tasks.ended((await manager.tasks.create({ ...TASK, nodeId: agent.id })).id)
    expect([seen, String(await agent.secrets.get('db'))]).toEqual([[`${value} https://pay.example`], value])
  })

  it('cannot call a sealed secret plain, rename it, or lead its value into another file', async () => {
    const { openVictim } = await takeOverManager()
    const forgery: Forgery = {}
    const { refusalOfTask, seen } = await openVictim(forgery)
    const withFiles = (change: (db: Task['container']['secrets'][number], url: typeof db) => readonly (typeof db)[]) =>
      withContainer(({ secrets: [db, url] }) => ({ secrets: change(db!, url!) }))
    for (const attack of [
      withContainer(({ labels: { [SEALED_LABEL]: _, ...labels } }) => ({ labels })),
      withContainer(({ labels }) => ({ labels: { ...labels, [SEALED_LABEL]: '["url"]' } })),
      withContainer(({ labels }) => ({ labels: { ...labels, 'leastwise.templates': '{"leak":[{"file":"db"}]}' } })),
      withFiles((db, url) => [{ ...db, secretName: 'api' }, url]),
      withFiles((db, url) => [db, { ...url, secretId: db.secretId }]),
      withFiles((db, url) => [db, { ...url, secretId: `${db.secretId}.next` }]),
      withFiles((db, url) => [{ ...db, secretId: 'leastwise-identity-0' }, url]),
      withFiles((db, url) => [db, url, { ...url, target: 'db.next' }]),
    ]) {
      Object.assign(forgery, attack)
      expect(await refusalOfTask()).toMatch(/^(TASK_UNTRUSTED|TEMPLATE_INVALID)$/)
    }
    expect(seen).toEqual([])
  })

  it('cannot send one signed value under the id of another granted secret', async () => {
    const { openVictim, other, manager, seal, serve, value } = await takeOverManager()
    const forgery: Forgery = {}
    const { agent } = await openVictim(forgery)
    await agent.secrets.get('db')
    forgery.secret = (secret) =>
      secret.name === 'db' ? { ...secret, name: 'api', value: Uint8Array.from(other) } : secret
    await manager.secrets.update('db', { sealed: other })
    // The assignments arrive in order. So the forged value was handled when this one is there.
    await manager.secrets.create({ name: 'last', sealed: await seal('last', 'last') })
    serve()
    await manager.secrets.grant('last', { zone: 'pay' })
    await agent.secrets.get('last')
    expect(String(await agent.secrets.get('db'))).toBe(value)
  })

  it('cannot bring an older value with its older metadata to a node that has seen newer metadata', async () => {
    const { openVictim, old, oldMetadata, serve } = await takeOverManager()
    const { refusalOfTask, refusalOfGrant, seen } = await openVictim(withValue(old))
    serve(oldMetadata)
    expect([await refusalOfTask(), await refusalOfGrant(), seen]).toEqual([
      'SEALED_VALUE_REFUSED',
      'SEALED_VALUE_REFUSED',
      [],
    ])
  })

  it('can hide a new value from a new node only until the signed timestamp ends', async () => {
    const { openVictim, old, oldMetadata, serve } = await takeOverManager()
    serve(oldMetadata)
    expect(String(await (await openVictim(withValue(old))).agent.secrets.get('db'))).toBe('old')
    const { time, refusalOfGrant, seen } = await openVictim(withValue(old))
    time.laterMs = 15 * 24 * 60 * 60 * 1000
    expect([await refusalOfGrant(), seen]).toEqual(['METADATA_EXPIRED', []])
  })

  it('cannot pass a plain value with metadata from before the sealing', async () => {
    const { openVictim, beforeSealing, serve } = await takeOverManager()
    serve(beforeSealing)
    const { refusalOfTask, refusalOfGrant, seen } = await openVictim(
      withValue(Buffer.from('plain'), { 'leastwise.version': '1' }),
    )
    expect([await refusalOfTask(), await refusalOfGrant(), seen]).toEqual([
      'SEALED_VALUE_REFUSED',
      'SEALED_VALUE_REFUSED',
      [],
    ])
  })

  it('cannot give a new node a repository of its own', async () => {
    const [{ openVictim, serve }, own] = [await takeOverManager(), await createSealingZone({})]
    serve(own.published)
    await expect(openVictim()).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it('cannot run unsigned work on a node with a reader key', async () => {
    const { openVictim, manager } = await takeOverManager()
    const { agent, nextRefusal } = await openVictim(withContainer(() => ({ labels: { 'leastwise.handler': 'print' } })))
    agent.run('print', (task) => ({ message: String(task.secret('db')) }))
    expect(await nextRefusal(async () => await manager.tasks.create({ ...TASK, nodeId: agent.id }))).toBe(
      'TASK_UNTRUSTED',
    )
  })

  it('gets the result of a function, but not its error, once the node has held a granted sealed value', async () => {
    const { openVictim, manager, publisher, serve, value } = await takeOverManager()
    await publisher.sign({ pay: { handler: 'pay' } })
    serve()
    const { agent, events } = await openVictim()
    let kept = 'nothing'
    agent.run('pay', async ({ spec }) => {
      if (spec === 'return') return { message: 'paid' }
      if (spec === 'read') kept = String(await agent.secrets.get('db'))
      throw Object.assign(new Error(`cannot use ${kept}`), { code: kept })
    })
    const run = async (spec: string): Promise<string> => {
      const { id } = await manager.tasks.create({ handler: 'pay', spec }, { readyWithinMs: 30_000 })
      return (await manager.tasks.ended(id)).message
    }
    expect(await run('throw')).toContain('cannot use nothing')
    expect(await run('read')).toMatch(/^the handler failed: its node holds a sealed secret/)
    await manager.secrets.revoke('db')
    expect([await run('throw'), await run('return')]).toEqual([expect.not.stringContaining(value), 'paid'])
    expect(JSON.stringify(events.filter(({ event }) => event === 'message-withheld'))).toContain(value)
  })

  // Without root, a machine may allow no isolation, and the node then starts no program.
  it('gets no output of task.spawn from a node that holds a granted sealed value', requires('root'), async () => {
    const { manager, publisher, serve, readerKey, value } = await takeOverManager()
    await publisher.sign({ pay: { handler: 'pay' } })
    serve()
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    await using node = await openNode({
      directory: join(tempDir(), 'n'),
      managers: [manager.address],
      token,
      readerKey,
    })
    node.run('pay', async (task) => await task.spawn('/bin/echo', [String(await node.secrets.get('db'))]))
    const { id } = await manager.tasks.create({ handler: 'pay' }, { readyWithinMs: 30_000 })
    expect((await manager.tasks.ended(id)).state).toBe('complete')
    let output = ''
    for await (const { text } of manager.tasks.output(id)) output += text
    expect([output.includes(value), output]).toEqual([false, expect.stringContaining('holds a sealed secret')])
  })

  it('cannot run the signature of another zone, or one without a zone, with a value of its own', async () => {
    const { openVictim, manager, publisher, serve } = await takeOverManager()
    await manager.secrets.create({ name: 'test-db', value: 'of the manager' })
    const { agent, seen } = await openVictim()
    const secrets = { db: 'test-db', url: 'url' }
    for (const work of [{ secrets, zone: 'test' }, { secrets }, { may: { secrets: ['*'] } }]) {
      await publisher.sign({ other: { handler: 'bill', ...work } })
      serve()
      const { id } = await manager.tasks.create({ handler: 'bill', secrets, nodeId: agent.id })
      expect((await manager.tasks.ended(id)).message).toContain('TASK_UNTRUSTED')
    }
    expect(seen).toEqual([])
  })

  it('gets no plain value by denying that a secret is sealed, and no value from a stale directory', async () => {
    const { manager, data, directory, publisher, serve } = await takeOverManager()
    const refusal = async (line: string): Promise<string> =>
      refusalCode(await operate(['secret', ...line.split(' '), '--data', data, '--json'], 'api=the-new-value'))
    const stale = join(tempDir(), 'stale')
    copyData(directory, stale)
    vi.stubEnv('LEASTWISE_TRUST', stale)
    onTestFinished(() => void vi.unstubAllEnvs())
    await manager.secrets.create({ name: 'api', value: 'plain' })
    await publisher.removeReader({ zone: 'pay', name: 'pool' })
    serve()
    for (const line of ['update api', 'create api --replace', 'import -'])
      expect(await refusal(line), line).toBe('SECRET_SEALED')
    for (const line of ['seal db', 'rotate db --with true', 'rotate api --with true', 'import - --seal --prefix new.'])
      expect(await refusal(line), line).toBe('PUBLICATION_BEHIND')
    expect(manager.secrets.list().map(({ valueVersion }) => valueVersion)).toEqual([1, 1, 1])
  })
})
