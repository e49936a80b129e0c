import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, openManager, openNode } from 'leastwise'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import { operate } from '../../cluster/support/operator-command.ts'

const says = (text: string): unknown => expect.stringContaining(text)

describe('reports on who can access secrets', () => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const data = join(directory, 'manager')
  let manager: Manager<Record<string, never>>
  const joined = async (name: string, zone: string) => {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    const node = await openNode({ directory: join(directory, name), managers: [manager.address], token })
    node.run(async (task, { signal }) => {
      if (task.spec === 'wait') await once(signal, 'abort')
    })
    return node
  }
  beforeAll(async () => {
    manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
    await manager.secrets.create({ name: 'card-key', value: 'a card', zone: 'inner', service: 'billing' })
    await manager.secrets.create({ name: 'any-key', value: 'any' })
    await manager.secrets.create({ name: 'unused', value: 'unused' })
  })
  afterAll(async () => {
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('secrets.explain lists the managers, tasks and workers that can access a secret', async () => {
    await using inner = await joined('inner', 'inner')
    await using outer = await joined('outer', 'outer')
    const create = { zone: 'inner', service: 'billing', spec: 'wait', secrets: { key: 'card-key' } }
    const task = await manager.tasks.create(create, { readyWithinMs: 20_000 })
    const ofManager = { kind: 'manager', why: says('every secret') }
    expect(manager.secrets.explain('card-key')).toMatchObject({
      name: 'card-key',
      readers: [
        ofManager,
        { kind: 'task', id: task.id, nodeId: inner.id, why: says('as file key') },
        { kind: 'workers', zone: 'inner', count: 1, why: says('of service billing') },
      ],
    })
    expect(manager.secrets.explain('any-key').readers.map(({ kind }) => kind)).toEqual([
      'manager',
      'workers',
      'workers',
    ])
    const shown = await operate(['secret', 'explain', 'card-key', '--data', data])
    expect(shown.stdout).toContain(`task ${task.id} on ${inner.id}`)
    expect(shown.stdout).not.toContain('a card')
    expect(() => manager.secrets.explain('none')).toThrow('there is no secret with this name')

    const ended = await manager.tasks.create({ nodeId: outer.id, spec: '', secrets: { key: 'any-key' } })
    await manager.tasks.ended(ended.id)
    await manager.tasks.remove(task.id)
  })

  it('"node blast-radius" lists the identity and the secrets that a stolen worker exposes, and with --change also evicts the worker', async () => {
    await using node = await joined('stolen', 'inner')
    const create = { nodeId: node.id, service: 'billing', spec: '', secrets: { a: 'card-key', b: 'any-key' } }
    const task = await manager.tasks.create(create, { readyWithinMs: 20_000 })
    await manager.tasks.ended(task.id)
    await manager.tasks.remove(task.id)
    const secret = (name: string) => ({
      ...{ kind: 'secret', id: name, command: ['secret', 'update', name] },
      why: `task ${task.id} had it`,
    })
    const secrets = [secret('any-key'), secret('card-key')]
    expect(await manager.nodes.blastRadius(node.id)).toEqual([
      { kind: 'identity', id: node.id, why: says('its key'), command: ['node', 'rm', node.id] },
      ...secrets,
    ])
    const shown = await operate(['node', 'blast-radius', node.id, '--change', '--data', data])
    expect(shown.stdout).toMatch(/identity \w+ .*done/)
    expect(shown.stdout).toContain('leastwise secret update card-key')
    await until('the node is out', () => manager.nodes.list().every(({ id }) => id !== node.id))
    // Known from the receipts alone, and only until the value is another one.
    expect(await manager.nodes.blastRadius(node.id)).toEqual(secrets)
    await manager.secrets.create({ name: 'any-key', value: 'another', replace: true })
    expect(await manager.nodes.blastRadius(node.id)).toEqual([secret('card-key')])
  })

  it('for a stolen manager, "node blast-radius" lists the manager\'s identity, the root key, the join tokens and all secrets', async () => {
    const id = manager.nodes.list().find(({ role }) => role === 'manager')?.id ?? ''
    const token = await manager.tokens.create({ role: 'manager' })
    const steps = await manager.nodes.blastRadius(id)
    expect(steps.map(({ kind }) => kind)).toEqual([
      'identity',
      'root',
      'token',
      'node',
      'setting',
      'secret',
      'secret',
      'secret',
    ])
    expect(steps[2]).toMatchObject({ id: token.id, command: ['token', 'revoke', token.id] })
    // It cannot throw itself out, and then nothing else has changed either.
    await expect(manager.nodes.blastRadius(id, { change: true })).rejects.toMatchObject({
      code: 'NODE_IS_THIS_MANAGER',
    })
    expect(manager.tokens.list().find((one) => one.id === token.id)).toMatchObject({ state: 'live' })
  })
})
