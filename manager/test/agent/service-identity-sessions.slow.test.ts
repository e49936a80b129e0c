import { join } from 'node:path'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'

const SHOP = { service: 'shop', zone: 'api' }

async function openCluster(multiProcess: boolean) {
  const directory = tempDir()
  const domain = { trustDomain: 'prod.example', issuer: 'https://id.example' }
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0', ...domain })
  onTestFinished(manager.close)
  await manager.identities.grant({ ...SHOP, audiences: ['vault', 'cloud'] })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
  const options = { directory: join(directory, 'agent'), managers: [manager.address], token, multiProcess } as const
  const open = async () => {
    const agent = await openAgent(options)
    onTestFinished(agent.close)
    return agent
  }
  return { manager, open }
}

it('agents with multiProcess share an identity, which follows rotations and revocations after a takeover', async () => {
  const { manager, open } = await openCluster(true)
  const [holder, second, third] = [await open(), await open(), await open()]
  const [ofHolder, ...others] = await Promise.all([
    holder.identity('shop'),
    second.identity('shop'),
    third.identity('shop'),
  ])
  const first = [ofHolder.tls().key.toString(), await ofHolder.jwt('vault')]
  for (const shop of others) expect([shop.tls().key.toString(), await shop.jwt('vault')]).toEqual(first)
  await expect(second.identity('billing')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')

  await holder.close()
  await expect(ofHolder.jwt('vault')).rejects.toThrowCode('NODE_CLOSED')
  expect(await others[0].jwt('cloud')).toBe(await others[1].jwt('cloud'))
  const options = others.map((shop) => shop.tls())
  await manager.oidc.rotate()
  await until('new certificates', () => options.every(({ key }) => key.toString() !== first[0]))
  expect((await third.identityBundle()).ca).toBe((await manager.ca.tasks()).pem)
  await manager.identities.revoke(SHOP)
  await until('the revocation', () => options.every(({ key }) => key === ''))
})

it.each([false, true])(
  'agent.identity waits for the first session after a restart, but not for an absent manager (multiProcess: %s)',
  async (multiProcess) => {
    const { manager, open } = await openCluster(multiProcess)
    await (await open()).close()
    const restarted = await open()
    expect((await restarted.identity('shop')).spiffeId).toContain('/service/shop')
    await restarted.close()
    await manager.close()
    const [agent, began] = [await open(), performance.now()]
    await expect(agent.identity('shop')).rejects.toThrowCode('MANAGER_UNREACHABLE')
    expect(performance.now() - began).toBeLessThan(10_000)
  },
)

it('a node gets all identities of a zone with the most grants and the longest audiences', async () => {
  const { manager, open } = await openCluster(false)
  const audiences = Array.from({ length: 16 }, (_, at) => String(at).padEnd(512, 'x'))
  const services = Array.from({ length: 255 }, (_, at) => `s${at}`)
  await Promise.all(services.map(async (service) => await manager.identities.grant({ ...SHOP, service, audiences })))
  await expect(manager.identities.grant({ ...SHOP, service: 'one-more' })).rejects.toThrowCode('USAGE')
  const all = await Promise.all(services.map((await open()).identity))
  expect(all.map(({ spiffeId }) => spiffeId.split('/').at(-1))).toEqual(services)
})
