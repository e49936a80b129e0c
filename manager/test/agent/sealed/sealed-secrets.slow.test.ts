import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeEvent, NodeOptions } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { NO_ISOLATION_CAPABILITIES } from '../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import { decodeEvents } from '../../../packages/manager/src/state/events/event-kinds.ts'
import { isSealedSecret } from '../../../packages/manager/src/state/parts/secrets/sealed-secrets.ts'
import { findProgramObstacle } from '../../../packages/runner/src/programs/program-obstacle.ts'

const SEALED = { sealed: { db: 'db' }, zone: 'pay' }
const TASK = { secrets: { db: 'db' } }

/** Opens a manager with the sealed secret `db`. It serves a copy of the metadata, which `bring` updates. */
async function openCluster() {
  const [zone, bed, served] = [await createSealingZone(), createTestbed(), join(tempDir(), 'public')]
  onTestFinished(bed.close)
  const bring = (): void => {
    copyData(zone.published, served)
  }
  const sealed = await zone.seal('db', 'first')
  await zone.publisher.sign({ bill: { handler: 'bill', ...SEALED } })
  bring()
  const openManager = async () =>
    await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242', trustPublic: served })
  const manager = await openManager()
  await manager.secrets.create({ name: 'db', sealed, zone: 'pay' })
  const events: NodeEvent[] = []
  const open = async (more: Partial<NodeOptions> = { readerKey: zone.readerKey }, nodeZone = 'pay') => {
    const { token, id } = await manager.tokens.create({ role: 'worker', zone: nodeZone })
    return await bed.openNode({
      directory: id,
      managers: [manager.address],
      token,
      onEvent: (one) => void events.push(one),
      ...more,
    })
  }
  const refusals = () => events.filter(({ event }) => event === 'secret-refused')
  const outputOf = async (id: string): Promise<string> => {
    let text = ''
    for await (const line of manager.tasks.output(id)) text += JSON.stringify(line)
    return text
  }
  return { ...zone, bed, manager, openManager, bring, open, events, refusals, outputOf, sealed }
}

describe('sealed secrets of tasks', () => {
  it('a function gets the value, its template and each new value, also if the signature comes last', async () => {
    const { manager, open, publisher, seal, bring, refusals, bed } = await openCluster()
    const templates = { 'app.json': '{"password":"{{ db }}"}' }
    await publisher.sign({ bill: { handler: 'bill', ...SEALED, templates } })
    bring()
    const seen: string[] = []
    ;(await open()).run('bill', async (task) => {
      for await (const value of task.secrets.watch('db'))
        seen.push(`${String(value)} ${String(task.secret('app.json'))}`)
    })
    await manager.tasks.create({ handler: 'bill', ...TASK, templates })
    await until('the first value', () => seen.length === 1)
    await manager.secrets.update('db', { sealed: await seal('db', 'sec"ond') })
    await until('the refusal', () => refusals().length === 1)
    bring()
    await bed.advance(5_000)
    await until('the second value', () => seen.length === 2)
    expect(seen).toEqual(['first {"password":"first"}', 'sec"ond {"password":"sec\\"ond"}'])
    expect(refusals()).toMatchObject([{ reason: 'not-signed', code: 'SEALED_VALUE_REFUSED', valueVersion: 2 }])
  })

  it('a new task waits 30 seconds for the signed value, and delays no other task', async () => {
    const { manager, open, publisher, seal, bring, refusals, bed } = await openCluster()
    await publisher.sign({ other: { handler: 'other' } })
    const second = await seal('db', 'second')
    bring()
    const [node, seen] = [await open(), [] as string[]]
    node.run('bill', (task) => void seen.push(String(task.secret('db'))))
    node.run('other', () => undefined)
    const late = await manager.tasks.create({ handler: 'bill', ...TASK })
    await until('the refusal', () => refusals().length === 1)
    expect((await manager.tasks.ended((await manager.tasks.create({ handler: 'other' })).id)).state).toBe('complete')
    await bed.advance(31_000)
    expect(await manager.tasks.ended(late.id)).toMatchObject({
      state: 'rejected',
      message: expect.stringMatching(/^SEALED_VALUE_REFUSED/) as string,
    })
    const inTime = await manager.tasks.create({ handler: 'bill', ...TASK })
    await until('the second refusal', () => refusals().length === 2)
    await manager.secrets.update('db', { sealed: second })
    expect((await manager.tasks.ended(inTime.id)).state).toBe('complete')
    expect(seen).toEqual(['second'])
  })

  it('a manager gets no output, message or error of the task, unless the signature opens them', async () => {
    const { manager, open, publisher, bring, events, outputOf } = await openCluster()
    const command = ['/bin/sh', '-c', 'rev "$LEASTWISE_SECRETS_DIR/db"; echo "$URL" | rev >&2; exit 3']
    const env = { URL: 'pg://{{ db }}' }
    await publisher.sign({ print: { command, env, ...SEALED } })
    bring()
    ;(await open()).run<boolean>('bill', ({ secret, spec }) => {
      const message = secret('db').toString('hex')
      if (spec) throw Object.assign(new Error(message), { code: message })
      return { message }
    })
    const run = async (task: object) => {
      const { id, state, exitCode, message } = await manager.tasks.ended(
        (await manager.tasks.create({ ...TASK, ...task })).id,
      )
      return { state, exitCode, message, output: await outputOf(id) }
    }
    const output = expect.stringMatching(/^[^}]*its output stays at its node[^}]*}$/) as string
    expect(await run({ command, env })).toEqual({ state: 'failed', exitCode: 3, message: 'exit code 3', output })
    expect(await run({ handler: 'bill', spec: false })).toEqual({
      state: 'complete',
      exitCode: 0,
      message: 'complete',
      output,
    })
    expect(await run({ handler: 'bill', spec: true })).toEqual({
      state: 'failed',
      exitCode: 1,
      message: 'exit code 1',
      output,
    })
    expect(events.filter(({ event }) => event === 'message-withheld')).toHaveLength(2)
    await publisher.sign({ print: { command, env, ...SEALED, openOutput: true } })
    bring()
    expect((await run({ command, env })).output).toMatch(/tsrif\/\/:gp/)
  })

  it('a task with open output gets no new value after its signature has closed the output', async () => {
    const { manager, open, publisher, seal, bring, events } = await openCluster()
    await publisher.sign({ bill: { handler: 'bill', ...SEALED, openOutput: true } })
    bring()
    const [node, seen] = [await open(), [] as string[]]
    node.run('bill', async (task) => {
      for await (const value of task.secrets.watch('db')) seen.push(String(value))
    })
    await manager.tasks.create({ handler: 'bill', ...TASK })
    await until('the first value', () => seen.length === 1)
    await publisher.sign({ bill: { handler: 'bill', ...SEALED } })
    const sealed = await seal('db', 'second')
    bring()
    await manager.secrets.update('db', { sealed })
    const delay = await until('the refusal', () => events.find(({ event }) => event === 'secrets-delayed') ?? null)
    expect([delay, seen]).toMatchObject([{ code: 'TASK_UNTRUSTED' }, ['first']])
  })

  it('a manager learns only the code when a value does not fit its template', async () => {
    const { manager, open, publisher, seal, bring, events } = await openCluster()
    const templates = { 'app.json': '{"password":"{{ db }}"}' }
    await publisher.sign({ bill: { handler: 'bill', ...SEALED, templates } })
    await manager.secrets.update('db', { sealed: await seal('db', Uint8Array.of(0xff)) })
    bring()
    ;(await open()).run('bill', () => undefined)
    const { message } = await manager.tasks.ended(
      (await manager.tasks.create({ handler: 'bill', ...TASK, templates })).id,
    )
    expect(message).toMatch(/^TEMPLATE_VALUE_UNFIT: the task has a sealed secret, so the reason stays at its node/)
    expect(events.find(({ event }) => event === 'message-withheld')).toMatchObject({
      message: expect.stringContaining('app.json') as string,
    })
  })

  it('tasks and services go only to nodes with a reader key', async () => {
    const { manager, open, bed } = await openCluster()
    const plain = await open({})
    plain.run('bill', () => undefined)
    for (const place of [{}, { nodeId: plain.id }])
      await expect(manager.tasks.create({ command: ['/bin/true'], ...TASK, ...place })).rejects.toThrow('reader key')
    const [reader, seen] = [await open(), [] as string[]]
    reader.run('bill', async (task) => {
      for await (const value of task.secrets.watch('db')) seen.push(String(value))
    })
    await manager.services.apply({ name: 'bill', handler: 'bill', ...TASK, replicas: 2 })
    await bed.advance(1_000)
    await until('both copies', () => seen.length === 2)
    expect(manager.tasks.list().map(({ nodeId }) => nodeId)).toEqual([reader.id, reader.id])
  })

  it('a node that returns without its reader key gets neither the task nor the file', async () => {
    const { manager, open, events, openManager, bed } = await openCluster()
    const node = await open({ directory: 'node' })
    await node.close()
    await manager.close()
    const again = await openManager()
    const { id } = await again.tasks.create({ nodeId: node.id, command: ['/bin/true'], ...TASK })
    await bed.openNode({ directory: 'node', managers: [again.address], onEvent: (one) => void events.push(one) })
    expect((await again.tasks.ended(id)).message).toMatch(/^SECRET_SEALED/)
    expect(events.filter((one) => one.event === 'assigned' && one.secrets + one.tasks > 0)).toEqual([])
  })

  it('a node with a reader key starts no program without isolation', () => {
    const safety = { capabilities: NO_ISOLATION_CAPABILITIES, allowNoIsolation: true }
    expect(findProgramObstacle({ ...safety, hasReaderKey: true })?.code).toBe('ISOLATION_UNAVAILABLE')
    expect(findProgramObstacle(safety)).toBeNull()
  })
})

describe('sealed secrets of agents', () => {
  it('an agent reads and watches a granted value, and keeps it while the manager has an older one', async () => {
    const { manager, open, seal, bring, refusals, bed, sealed } = await openCluster()
    await manager.secrets.grant('db', { zone: 'pay' })
    const node = await open()
    const values = node.secrets.watch('db')
    expect(String((await values.next()).value)).toBe('first')
    await manager.secrets.update('db', { sealed: await seal('db', 'second') })
    await until('the refusal', () => refusals().length === 1)
    bring()
    await bed.advance(5_000)
    expect(String((await values.next()).value)).toBe('second')
    await manager.secrets.update('db', { sealed })
    await until('the second refusal', () => refusals().length === 2)
    bed.disconnect(node)()
    await bed.advance(60_000)
    await until('the refusal in the new session', () => refusals().length === 3)
    expect(String(await node.secrets.get('db'))).toBe('second')

    const refused = expect((await open()).secrets.get('db')).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await until('the refusal at the new node', () => refusals().length === 4)
    await bed.advance(31_000)
    await refused
  })

  it('an agent takes a plain value only for a name that it lists, and a sealed one only with a key', async () => {
    const { manager, open, readerKey, bed } = await openCluster()
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    await manager.secrets.create({ name: 'cache', value: 'plain' })
    for (const name of ['cache', 'db']) await manager.secrets.grant(name, { zone: 'pay' })
    await expect((await open()).secrets.get('cache')).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    const { secrets } = await open({ readerKey, unsealedSecrets: ['Cache'] })
    expect([String(await secrets.get('cache')), String(await secrets.get('db'))]).toEqual(['plain', 'first'])
    const agent = await bed.openAgent({
      directory: 'agent',
      managers: [manager.address],
      token,
      readerKey,
      unsealedSecrets: ['cache'],
    })
    expect(await agent.secrets.env()).toEqual({ cache: 'plain', db: 'first' })
    await expect((await open({})).secrets.get('db')).rejects.toThrowCode('SECRET_SEALED')
  })

  it('a damaged, foreign or removed reader key, or one of another zone, is refused at the start', async () => {
    const { open, readerKey, publisher, bring } = await openCluster()
    const removed = await publisher.addReader({ zone: 'pay', name: 'removed' })
    await publisher.removeReader({ zone: 'pay', name: 'removed' })
    bring()
    for (const key of ['', readerKey.slice(0, -5), (await createSealingZone({})).readerKey, removed])
      await expect(open({ readerKey: key })).rejects.toThrowCode('READER_KEY_INVALID')
    await expect(open({ readerKey }, 'web')).rejects.toThrowCode('READER_KEY_INVALID')
    await expect(open({ readerKey: undefined as never })).rejects.toThrow(TypeError)
    await open({ readerKey: Buffer.from(`\ufeff${readerKey.replaceAll('\n', '\r\n')}`) })
  })
})

describe('a manager with a sealed secret', () => {
  it('refuses each plain change, and a sealed change of a plain secret', async () => {
    const { manager, sealed } = await openCluster()
    const { secrets } = manager
    expect(await secrets.create({ name: 'db', sealed, zone: 'pay' })).toMatchObject({ sealed: true, valueVersion: 1 })
    await expect(secrets.create({ name: 'db', value: sealed, zone: 'pay' })).rejects.toThrowCode('SECRET_EXISTS')
    const change = async (): Promise<void> => {
      await Promise.resolve()
    }
    for (const call of [
      () => secrets.update('db', 'x'),
      () => secrets.rollback('db'),
      () => secrets.import('db=x'),
      () => secrets.rotate('db', { change }),
    ])
      await expect(call()).rejects.toThrowCode('SECRET_SEALED')
    await expect(secrets.create({ name: 'x', sealed: Buffer.from('the password') })).rejects.toThrow(TypeError)
    await expect(secrets.create({ name: 'x', sealed, value: 'x' })).rejects.toThrow(TypeError)
    await expect(secrets.create({ name: 'db', value: 'x', replace: true })).rejects.toThrowCode('SECRET_SEALED')
    expect(secrets.inspect('db').sealed).toBe(true)
    await secrets.remove('db')
    expect(await secrets.create({ name: 'db', value: 'x' })).not.toHaveProperty('sealed')
    await expect(secrets.update('db', { sealed })).rejects.toThrowCode('USAGE')
  })

  it('asks for new sealed values after a break-in at a worker of the zone, and not at a manager', async () => {
    const { manager, open } = await openCluster()
    await manager.secrets.create({ name: 'plain', value: 'x' })
    const [reader, outsider] = [await open(), await open({}, 'web')]
    const stepsOf = async (id: string) =>
      (await manager.nodes.blastRadius(id))
        .filter(({ kind }) => kind === 'secret' || kind === 'reader-key')
        .map(({ id, command, done }) => `${id}: ${done === true ? 'done' : command.join(' ')}`)
    expect(await stepsOf(manager.id)).toEqual(['plain: secret update plain', 'db: done'])
    expect(await stepsOf(reader.id)).toEqual([
      'pay: trust reader rm DIR pay READER',
      'db: secret seal db --trust DIR --zone pay',
    ])
    expect(await stepsOf(outsider.id)).toEqual([])
    const { sealed, readers } = manager.secrets.explain('db')
    expect([sealed, ...readers.map(({ kind }) => kind)]).toEqual([true, 'workers', 'operator'])
  })

  it('has a refused value after a restore, until the operator sends the signed file again', async () => {
    const { manager, openManager, bed, seal, bring, publisher, readerKey } = await openCluster()
    await manager.secrets.grant('db', { zone: 'pay' })
    await manager.close()
    const restore = await bed.backUp('manager')
    await seal('db', 'second')
    bring()
    await restore()
    const [restored, events] = [await openManager(), [] as NodeEvent[]]
    const { token } = await restored.tokens.create({ role: 'worker', zone: 'pay' })
    const options = { directory: 'agent', managers: [restored.address], token, readerKey }
    const value = (await bed.openAgent({ ...options, onEvent: (one) => void events.push(one) })).secrets.get('db')
    await until('the refusal', () => events.some(({ event }) => event === 'secret-refused'))
    for (const [name, sealed] of await publisher.sealedFiles({ zone: 'pay' }))
      await restored.secrets.update(name, { sealed })
    expect(String(await value)).toBe('second')
  })

  it('reads the stored mark, also in a snapshot', () => {
    const { entry } = JSON.parse(
      readFileSync(new URL('../../vectors/cluster/sealed.json', import.meta.url), 'utf8'),
    ) as { entry: string }
    const events = decodeEvents(Buffer.from(entry))
    const state = events.reduce(evolveCluster, emptyCluster)
    for (const stored of [events, [...snapshotEventsOf(state)]]) {
      expect(isSealedSecret(stored.reduce(evolveCluster, emptyCluster), 's1')).toBe(true)
    }
    const removed = decideCluster(state, [{ part: 'secrets', command: { type: 'remove', id: 's1' } }]).reduce(
      evolveCluster,
      state,
    )
    expect(removed.sealed.size).toBe(0)
  })
})
