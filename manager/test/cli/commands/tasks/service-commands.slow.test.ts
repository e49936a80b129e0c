import { once } from 'node:events'
import { join } from 'node:path'
import { createUnlockKey, type Node, openManager, openNode, restoreManager } from 'leastwise'
import { connectManager } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import { operate, withOptions } from '../../../cluster/support/operator-command.ts'

/** Registers a function that runs until it is stopped. With the spec `0` it fails. Returns the specs that run. */
function runShop(node: Node): () => readonly unknown[] {
  const running = new Map<string, unknown>()
  node.run('shop', async ({ id, spec }, { signal }) => {
    if (spec === 0) throw new Error('out of order')
    running.set(id, spec)
    if (!signal.aborted) await once(signal, 'abort')
    running.delete(id)
  })
  return () => [...running.values()]
}

describe('the service commands', () => {
  it('the CLI creates, updates, lists and removes a service', async () => {
    const directory = tempDir()
    const data = join(directory, 'manager')
    await using manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
    const run = async (line: string) => await operate(withOptions(['service', ...line.split(' ')], '--data', data))
    await manager.secrets.create({ name: 'db', value: 'kingfisher' })
    expect((await run('ls')).stdout).toContain('There are no services')
    const create = 'create --name shop --zone api --handler shop --spec 1 --secret db --monitor 0'
    expect(await run(create)).toMatchObject({
      code: 0,
      stdout: 'shop\n',
      stderr: expect.stringContaining('the service waits: the cluster has no worker yet') as string,
    })
    expect((await run(create)).code).toBe(0)
    expect((await run(`${create} --replicas 2`)).stderr).toContain('SERVICE_EXISTS')
    expect((await run(`${create} --replicas 2 --replace`)).code).toBe(0)

    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
    await using node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    const running = runShop(node)
    expect((await run('wait shop')).stdout).toBe('shop runs with 2 copies\n')
    expect((await run('ls')).stdout).toMatch(/^shop +2\/2 +settled +api +db +/m)
    for (const line of ['scale shop=3', 'update shop --spec 2', 'wait shop']) expect((await run(line)).code).toBe(0)
    expect(running()).toEqual([2, 2, 2])
    await using client = await connectManager({ directory: data })
    const details = await client.services.settled('shop')
    expect(details).toMatchObject({ zone: 'api', secrets: [{ name: 'db' }], monitorMs: 0, revision: 2 })
    expect((await run('inspect shop')).stdout).toContain(details.tasks[0]!.id)

    await run('update shop --spec 0 --monitor 1m')
    expect(await run('wait shop')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('SERVICE_UPDATE_STOPPED') as string,
    })
    expect((await run('ls')).stdout).toMatch(/update-stopped .* a new copy has failed: .*out of order/)
    for (const wrong of ['create --name x', 'create -- true', 'scale shop', 'create --name x --timeout 1m -- true'])
      expect([wrong, (await run(wrong)).code]).toEqual([wrong, 2])
    expect((await run('rm shop')).stdout).toBe('shop\n')
    await until('the end of the copies', () => running().length === 0)
    expect((await run('rm shop')).stderr).toContain('NOT_FOUND')
  })

  it('after a backup is restored, newer copies keep running, and a restart returns to the definition and the number of copies of the backup', async () => {
    const directory = tempDir()
    const [file, unlockKey] = [join(directory, 'backup'), createUnlockKey()]
    const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    await manager.autolock.on({ unlockKey })
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    const running = runShop(node)
    for (const spec of [1, 2]) {
      await manager.services.apply({ name: 'shop', handler: 'shop', spec, replicas: spec + 1, monitorMs: 0 })
      await manager.services.settled('shop')
      if (spec === 1) await manager.backup(file)
    }
    await manager.close()
    await restoreManager({ file, directory: join(directory, 'restored'), unlockKey })
    await using restored = await openManager({
      directory: join(directory, 'restored'),
      listen: manager.address,
      unlockKey,
    })
    await until(
      'the newer copies are named',
      async () => (await restored.status()).conditions?.filter(({ service }) => service === 'shop').length === 3,
    )
    expect(running().join()).toBe('2,2,2')
    await restored.services.restart('shop')
    await until('the copies of the backup', () => running().join() === '1,1')
    expect((await restored.services.settled('shop')).tasks).toHaveLength(2)
  })
})
