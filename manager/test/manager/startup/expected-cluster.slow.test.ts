import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { createUnlockKey, type Manager, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const listen = '127.0.0.1:0'

describe.each([
  ['on a disk', () => openManager],
  ['in a testbed', () => createTestbed().openManager],
])('a manager with the option clusterId %s', { timeout: 60_000 }, (_, opener) => {
  it('opens its own cluster, and refuses an empty directory and another cluster', async () => {
    const open = opener()
    const [own, empty, other] = [join(tempDir(), 'own'), join(tempDir(), 'empty'), join(tempDir(), 'other')]
    const first = await open({ directory: own, listen })
    const { clusterId } = first
    await first.close()
    await (await open({ directory: other, listen })).close()

    await expect(open({ directory: empty, listen, clusterId })).rejects.toThrowCode('LOG_MISSING')
    expect(existsSync(empty)).toBe(false)
    await expect(open({ directory: other, listen, clusterId })).rejects.toThrowCode('CLUSTER_EXISTS')
    await (await open({ directory: other, listen })).close()
    await using again = await open({ directory: own, listen, clusterId: `${clusterId}\n` })
    expect(again.clusterId).toBe(clusterId)
  })
})

const warningOf = async (manager: Manager, kind: string) =>
  (await manager.status()).cluster?.warnings.find((warning) => warning.kind === kind) ?? null

describe('the status of a manager', { timeout: 90_000 }, () => {
  it.each(['sessions', 'proofs'])('warns of the %s of another cluster, until the first join', async (way) => {
    const [origin, directory] = ['http://app.example', join(tempDir(), 'agent')]
    const lost = await openManager({ directory: join(tempDir(), 'lost'), listen })
    const { token } = await lost.tokens.create({ role: 'worker' })
    await using agent = await openAgent({ directory, managers: [lost.address], token })
    const headers = await agent.http.headers({ method: 'GET', url: origin })
    await lost.close()

    // This call leaks each issuer that a stranger has sent.
    using leaking = vi.spyOn(TLSSocket.prototype, 'getPeerX509Certificate')
    const address = way === 'sessions' ? lost.address : listen
    await using manager = await openManager({ directory: join(tempDir(), 'empty'), listen: address, origin })
    if (way === 'proofs') expect(await manager.http.peerOf(new Request(origin, { headers }))).toBeNull()
    const warning = await until('the warning', async () => await warningOf(manager, 'other-cluster'))
    expect(warning.some).toEqual([way === 'proofs' ? lost.clusterId : 'unknown'])
    expect(leaking).not.toHaveBeenCalled()

    const own = await manager.tokens.create({ role: 'worker' })
    await using _ = await openAgent({
      directory: join(tempDir(), 'own'),
      managers: [manager.address],
      token: own.token,
    })
    expect(await warningOf(manager, 'other-cluster')).toBeNull()
  })

  it('warns if the root was rotated after the newest backup', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'm'), listen, unlockKey: createUnlockKey() })
    const backUp = async () => await manager.backup(join(tempDir(), 'backup'))
    const rotate = async () => await manager.root.rotate().then(async () => await manager.root.rotated())
    const warnings = []
    for (const step of [rotate, backUp, rotate, backUp]) {
      await step()
      warnings.push((await warningOf(manager, 'backup-outdated')) !== null)
    }
    expect(warnings).toEqual([false, false, true, false])
  })
})
