import { join } from 'node:path'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import type { ListGrantedSecrets, Worker } from 'leastwise/swarm'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../test/support/manual-clock.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { createNodeSecretReader } from '../../packages/agent/src/secrets/granted/node-secrets.ts'

const LISTEN = '127.0.0.1:4242'
const BILLING = { prefix: 'billing.', grant: { zone: 'billing' } }

async function startCluster() {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const manager = await testbed.openManager({ directory: 'manager', listen: LISTEN })
  await manager.secrets.import('SMTP_URL=smtp://mail\nPage_Size=" 5ä "', BILLING)
  await manager.secrets.import('SMTP_URL=smtp://other', { prefix: 'shop.', grant: { zone: 'shop' } })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'billing' })
  const agent = await testbed.openAgent({ directory: 'agent', managers: [LISTEN], token })
  return { testbed, manager, agent }
}

/** The secrets of a node whose manager refuses every name, and answers lists with `list`. */
function secretsWith(list: ListGrantedSecrets) {
  const clock = manualClock()
  const reading = createNodeSecretReader({ clock, announce: () => undefined })
  const ask = async ({ names }: { readonly names: readonly string[] }) =>
    await Promise.resolve(names.map(() => 'SECRET_NOT_GRANTED'))
  reading.wrap({} as Worker).onSession?.(ask, undefined, list)
  return { clock, secrets: reading.secrets }
}

describe('secrets.env', () => {
  it('returns the granted secrets as text, and shows nothing of another zone', async () => {
    const { manager, agent } = await startCluster()
    await manager.secrets.import('OWN=1', { grant: { nodeId: agent.id } })
    expect(await agent.secrets.env({ prefix: 'BILLING.' })).toEqual({ SMTP_URL: 'smtp://mail', Page_Size: ' 5ä ' })
    expect(await agent.secrets.env({ prefix: 'shop.' })).toEqual({})
    expect(Object.keys(await agent.secrets.env())).toEqual(['OWN', 'billing.Page_Size', 'billing.SMTP_URL'])
  })

  it('follows new grants and revocations', async () => {
    const { manager, agent } = await startCluster()
    await agent.secrets.env({ prefix: 'billing.' })
    await manager.secrets.import('NEW=1', BILLING)
    await manager.secrets.revoke('billing.Page_Size')
    expect(await agent.secrets.env({ prefix: 'billing.' })).toEqual({ NEW: '1', SMTP_URL: 'smtp://mail' })
  })

  it('answers from memory while the manager is down, also for a name that does not exist', async () => {
    const { manager, agent } = await startCluster()
    const before = await agent.secrets.env({ prefix: 'billing.' })
    await expect(agent.secrets.get('optional')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await manager.close()
    expect(await agent.secrets.env({ prefix: 'billing.' })).toEqual(before)
    for (const name of ['optional', 'billing.NEVER_ASKED', 'billing.SMTP_URL.previous'])
      await expect(agent.secrets.get(name)).rejects.toThrowCode('SECRET_NOT_GRANTED')
  })

  it('names a secret that is not text or has expired, and refuses too much data', async () => {
    const { testbed, manager, agent } = await startCluster()
    const grant = async (name: string, value: string | Uint8Array): Promise<void> => {
      await manager.secrets.create({ name, value })
      await manager.secrets.grant(name, { zone: 'billing' })
    }
    await grant('binary.KEY', Uint8Array.of(0xff))
    await expect(agent.secrets.env({ prefix: 'binary.' })).rejects.toThrow('binary.KEY is not UTF-8')
    for (const name of ['large.A', 'large.B', 'large.C']) await grant(name, 'x'.repeat(400_000))
    await expect(agent.secrets.env({ prefix: 'large.' })).rejects.toThrowCode('INPUT_TOO_LARGE')
    await manager.secrets.update('billing.SMTP_URL', 'short', { expiresInMs: 1000 })
    await testbed.advance(2000)
    await expect(agent.secrets.env({ prefix: 'billing.' })).rejects.toThrow('billing.SMTP_URL: the value')
  })

  it('refuses a prefix that is undefined or can match no name, and fails after close', async () => {
    const { agent } = await startCluster()
    await expect(agent.secrets.env({ prefix: undefined as never })).rejects.toThrow(TypeError)
    await expect(agent.secrets.env({ prefix: 'billing/' })).rejects.toThrowCode('SECRET_NAME_INVALID')
    await agent.secrets.env()
    await agent.close()
    await expect(agent.secrets.env()).rejects.toThrowCode('NODE_CLOSED')
  })

  it.each([
    ['lists no names', null, 'MANAGER_TOO_OLD'],
    ['lists more names than a node may read', Array.from({ length: 501 }, (_, at) => `V${at}`), 'NODE_FULL'],
  ])('fails at once if the manager %s', async (_title, names, code) => {
    await expect(secretsWith(async () => await Promise.resolve(names)).secrets.env()).rejects.toThrowCode(code)
  })

  it('waits only once for a manager that is connected but silent', async () => {
    let isSilent = false
    const { clock, secrets } = secretsWith(async () => (isSilent ? await new Promise(() => undefined) : []))
    await secrets.env()
    isSilent = true
    const first = expect(secrets.get('optional')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await clock.advance(1500)
    await first
    await expect(secrets.get('another')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    expect(await secrets.env()).toEqual({})
  })
})

describe('a holder that closes', () => {
  it('serves known, new and updated secrets to the other processes until its tasks have ended', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'billing' })
    await manager.secrets.import('A=1', BILLING)
    const options = { directory: join(tempDir(), 'agent'), managers: [manager.address], token, multiProcess: true }
    await using holder = await openAgent(options)
    await using other = await openAgent(options)
    const work: { finish?: () => void } = {}
    holder.run('export', async () => {
      await new Promise<void>((resolve) => (work.finish = resolve))
    })
    expect(await other.secrets.env({ prefix: 'billing.' })).toEqual({ A: '1' })
    const { id } = await manager.tasks.create({ handler: 'export', stopGraceMs: 100_000 }, { readyWithinMs: 60_000 })
    const finish = await until('the function runs', () => work.finish ?? null)
    const closing = holder.close()
    try {
      expect(String(await other.secrets.get('billing.A'))).toBe('1')
      for (const value of ['2', '3']) {
        await manager.secrets.import(`A=${value}\nNEW${value}=new`, BILLING)
        expect(await other.secrets.env({ prefix: 'billing.' })).toMatchObject({ A: value, [`NEW${value}`]: 'new' })
      }
    } finally {
      finish()
    }
    await closing
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete' })
    expect(String(await other.secrets.get('billing.A'))).toBe('3')
  })
})
