import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { type AgentOptions, openAgent } from 'leastwise/agent'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

async function openCluster() {
  const zone = await createSealingZone()
  const directory = join(tempDir(), 'manager')
  const manager = await openManager({ directory, listen: '127.0.0.1:0', trustPublic: zone.published })
  onTestFinished(manager.close)
  await manager.secrets.create({ name: 'db', sealed: await zone.seal('db', 'heron') })
  await manager.secrets.grant('db', { zone: 'pay' })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
  const options = { directory: join(tempDir(), 'node'), managers: [manager.address], token, multiProcess: true }
  const open = async (more: Partial<AgentOptions> = { readerKey: zone.readerKey }) => {
    const agent = await openAgent({ ...options, ...more })
    onTestFinished(agent.close)
    return agent
  }
  return { ...zone, manager, open }
}

describe('several processes with a reader key', () => {
  it('each reads a sealed value, and the next holder of the session keeps the errors of its functions', async () => {
    const { open, publisher, manager } = await openCluster()
    await publisher.sign({ pay: { handler: 'pay' } })
    const [holder, follower] = [await open(), await open()]
    const values = [String(await holder.secrets.get('db')), String(await follower.secrets.get('db'))]
    expect(values).toEqual(['heron', 'heron'])
    follower.run('pay', () => {
      throw new Error(values[1])
    })
    await holder.close()
    const { id } = await manager.tasks.create({ handler: 'pay' }, { readyWithinMs: 30_000 })
    expect((await manager.tasks.ended(id)).message).toContain('holds a sealed secret')
  })

  it('do not share the node with a process that has no key, or takes other plain values', async () => {
    const { open, readerKey } = await openCluster()
    await open()
    for (const more of [{}, { readerKey, unsealedSecrets: ['db'] }])
      await expect(open(more)).rejects.toThrowCode('ALREADY_RUNNING')
  })

  it('need a reader key that the operators still list, which may differ from that of the holder', async () => {
    const { open, publisher } = await openCluster()
    await open()
    const readerKey = await publisher.addReader({ zone: 'pay', name: 'second' })
    expect(String(await (await open({ readerKey })).secrets.get('db'))).toBe('heron')
    await publisher.removeReader({ zone: 'pay', name: 'second' })
    await expect(open({ readerKey })).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it("open values with the key of another process after the holder's key was removed, also after a takeover", async () => {
    const { open, publisher, manager, seal } = await openCluster()
    const holder = await open()
    await holder.secrets.get('db')
    const roles: string[] = []
    const successor = await open({
      readerKey: await publisher.addReader({ zone: 'pay', name: 'old' }),
      onEvent: (event) => {
        if (event.event === 'process-role') roles.push(event.role)
      },
    })
    const readerKey = await publisher.addReader({ zone: 'pay', name: 'new' })
    for (const name of ['pool', 'old']) await publisher.removeReader({ zone: 'pay', name })
    await manager.secrets.update('db', { sealed: await seal('db', 'egret') })
    const job = await open({ readerKey })
    expect(String(await job.secrets.get('db'))).toBe('egret')
    await job.close()
    await holder.close()
    await until('the takeover', () => roles.includes('holder'))
    expect(String(await (await open({ readerKey })).secrets.get('db'))).toBe('egret')
    expect(String(await successor.secrets.get('db'))).toBe('egret')
  })

  it('accept a new key while the manager is away, but no key that is known to be removed', async () => {
    const { open, publisher, manager } = await openCluster()
    const early = await publisher.addReader({ zone: 'pay', name: 'early' })
    const holder = await open()
    const late = await publisher.addReader({ zone: 'pay', name: 'late' })
    await (await open({ readerKey: late })).close()
    for (const name of ['early', 'late']) await publisher.removeReader({ zone: 'pay', name })
    await manager.secrets.update('db', { sealed: (await publisher.sealedFiles({ zone: 'pay' })).get('db')! })
    await (await open()).secrets.get('db')
    const readerKey = await publisher.addReader({ zone: 'pay', name: 'new' })
    await manager.close()
    const follower = await open({ readerKey })
    expect([follower.id, String(await follower.secrets.get('db'))]).toEqual([holder.id, 'heron'])
    for (const removed of [early, late])
      await expect(open({ readerKey: removed })).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it('give a new process no value that the operators have replaced, while the manager withholds the new one', async () => {
    const { open, manager, seal, readerKey } = await openCluster()
    const holder = await open()
    await holder.secrets.get('db')
    const sealed = await seal('db', 'egret')
    const events: string[] = []
    const follower = await open({ readerKey, onEvent: ({ event }) => void events.push(event) })
    const reading = follower.secrets.get('db')
    await until('the refusal', () => events.includes('secret-refused'))
    expect(String(await holder.secrets.get('db'))).toBe('heron')
    await manager.secrets.update('db', { sealed })
    expect(String(await reading)).toBe('egret')
  })

  it('give a new process no value that has expired', async () => {
    const { open, manager } = await openCluster()
    await manager.secrets.import('url=one', { grant: { zone: 'pay' } })
    const holder = await open({})
    await holder.secrets.get('url')
    await manager.secrets.update('url', 'two', { expiresInMs: 1000 })
    const expiresAt = Date.now() + 1000
    await until(
      'the end of the value',
      async () => Date.now() > expiresAt && String(await holder.secrets.get('url')) === 'two',
    )
    await expect((await open({})).secrets.get('url')).rejects.toThrowCode('SECRET_EXPIRED')
  })

  it('each refuses the requests of a manager that the operators have not signed', async () => {
    const { open, publisher, manager, readerKey, seal } = await openCluster()
    const server = createServer()
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    await open()
    const follower = await open({ readerKey, origin })
    server.on('request', (request, response) => {
      void follower.http
        .peerOf(request)
        .catch(() => null)
        .then((peer) => response.end(peer?.role ?? 'nobody'))
    })
    const ask = async (): Promise<string> => await (await manager.http.fetch(origin)).text()
    await expect.poll(ask, { timeout: 30_000 }).toBe('manager')
    await follower.secrets.get('db')
    await publisher.setPolicy({ ...(await publisher.policy()), managers: ['0'.repeat(64)] })
    // A new value makes the holder refresh its metadata.
    await manager.secrets.update('db', { sealed: await seal('db', 'egret') })
    await expect.poll(ask, { timeout: 30_000 }).toBe('nobody')
  })
})
