import { type SecretCatalogueCommand, secretCatalogue } from 'leastwise/secrets'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

/** A manager with the secret `db`, and a closed node whose tasks never take up a value. */
async function open() {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await testbed.openNode({ directory: 'node', managers: [manager.address], token })
  await node.close()
  await manager.secrets.create({ name: 'db', value: 'one' })
  return { manager, nodeId: node.id }
}

describe('a rotation of a secret', () => {
  it('if a task has pinned the current version, the rotation is refused before the credential is changed at its source', async () => {
    const { manager, nodeId } = await open()
    const task = await manager.tasks.create({ nodeId, spec: {}, secrets: { db: { name: 'db', version: 1 } } })
    const change = vi.fn<() => Promise<void>>().mockResolvedValue()
    await expect(manager.secrets.rotate('db', { change })).rejects.toThrow(`task ${task.id} has pinned`)
    expect(change).not.toHaveBeenCalled()
    expect(manager.secrets.versions('db').map(({ state }) => state)).toEqual(['current'])
    // A pin on a former value is no obstacle.
    await manager.secrets.update('db', 'two')
    await manager.secrets.rotate('db', { change })
    expect(change).toHaveBeenCalledOnce()
  })

  it('a rollback to an expired value fails, and the error advises the operator to continue the rotation', () => {
    const value = (text: string) => new TextEncoder().encode(text)
    const commands: readonly SecretCatalogueCommand[] = [
      { type: 'create', id: 's1', name: 'db', value: value('one'), labels: {}, now: 1 },
      { type: 'update', id: 's1', value: value('two'), expiresAt: 10, now: 2 },
      { type: 'update', id: 's1', value: value('three'), next: true, now: 3 },
      { type: 'switch', id: 's1', valueVersion: 3, now: 4 },
    ]
    const { decide, evolve, initial } = secretCatalogue
    const switched = commands.reduce((state, command) => decide(state, command).reduce(evolve, state), initial)
    expect(() => decide(switched, { type: 'rollback', id: 's1', to: 2, now: 10 })).toThrow('continue the rotation')
  })

  it('secrets.rollback fails with SECRET_ROTATING while a rotation is unfinished', async () => {
    const { manager } = await open()
    const change = vi.fn<() => Promise<void>>().mockRejectedValue(new Error('the source refuses'))
    await expect(manager.secrets.rotate('db', { change })).rejects.toThrow('the source refuses')
    await expect(manager.secrets.rollback('db')).rejects.toThrowCode('SECRET_ROTATING')
  })
})
