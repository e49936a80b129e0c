import { generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type NodeEvent, openManager } from 'leastwise'
import { type Agent, type AgentOptions, openAgent, openDialedAgent } from 'leastwise/agent'
import { describe, expect, it, onTestFinished } from 'vitest'
import { encrypt } from '../../../../blocks/trust/src/node/sealed/age.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

type Headers = Record<string, string>

interface Recipe {
  readonly vouchedHeaders: (agent: Agent, request: { method: string; url: string }) => Promise<Headers>
  readonly vouchedPeerOf: (
    agent: Agent,
    request: IncomingMessage | Request,
    publicKeys: ReadonlyMap<string, string>,
  ) => Promise<{ readonly zone: string } | null>
}

async function importRecipe(): Promise<Recipe> {
  const path = join(import.meta.dirname, '../../../examples/programs/vouch.mjs')
  return (await import(path)) as Recipe
}

const createKeyPair = () =>
  generateKeyPairSync('ed25519', {
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  })

/** A zone with signed work, a sealed key and a server that takes only vouched callers. The test has its manager. */
async function openGuardedCluster() {
  const [zone, recipe, keys] = [await createSealingZone(), await importRecipe(), createKeyPair()]
  const sealed = await zone.seal('voucher-key', keys.privateKey)
  await zone.publisher.sign({ bill: { handler: 'bill', zone: 'pay' } })
  const manager = await openManager({
    directory: join(tempDir(), 'manager'),
    listen: '127.0.0.1:0',
    trustPublic: zone.published,
  })
  onTestFinished(manager.close)
  await manager.secrets.create({ name: 'voucher-key', sealed })
  await manager.secrets.grant('voucher-key', { zone: 'pay' })
  const open = async (more: Partial<AgentOptions>, own = 'pay'): Promise<Agent> => {
    const { token } = await manager.tokens.create({ role: 'worker', zone: own })
    const agent = await openAgent({ directory: join(tempDir(), 'node'), managers: [manager.address], token, ...more })
    onTestFinished(agent.close)
    return agent
  }
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const request = { method: 'GET', url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` }
  const verifier = await open({ origin: request.url.slice(0, -1) }, 'bank')
  server.on('request', (incoming, response) => {
    void recipe
      .vouchedPeerOf(verifier, incoming, new Map([['pay', keys.publicKey]]))
      .then((peer) => response.end(peer?.zone ?? 'refused'))
  })
  const call = async (headers: object): Promise<string> =>
    await (await fetch(request.url, { headers: headers as Headers })).text()
  const vouch = async (agent: Agent): Promise<Headers> => await recipe.vouchedHeaders(agent, request)
  const zoneOf = async (headers: Headers): Promise<string | undefined> =>
    (await recipe.vouchedPeerOf(verifier, new Request(request.url, { headers }), new Map([['pay', keys.publicKey]])))
      ?.zone
  return { ...zone, manager, open, request, call, zoneOf, vouch, secretLine: keys.privateKey.split('\n')[1]! }
}

/** The public key to which anybody can encrypt a value for the zone. */
function recipientIn(published: string): string {
  const texts = readdirSync(published)
    .filter((name) => name.endsWith('.targets.json'))
    .map((name) => JSON.parse(readFileSync(join(published, name), 'utf8')) as unknown)
  interface Targets {
    signed: { targets: Record<string, { custom: { leastwise: { recipient: string } } } | undefined> }
  }
  return (texts as Targets[]).flatMap(({ signed }) => signed.targets['zones/pay'] ?? [])[0]!.custom.leastwise.recipient
}

describe('a taken manager against signed work, sealed secrets and vouched callers', () => {
  it('runs no work of its own, gets no value, and invents no caller, while the zone keeps working', async () => {
    const { manager, open, request, call, zoneOf, vouch, readerKey, published, secretLine } = await openGuardedCluster()
    const events: NodeEvent[] = []
    const honest = await open({ readerKey, onEvent: (event) => void events.push(event) })
    honest.run('bill', async ({ spec }) => {
      if (spec === 'fail') throw new Error(String(await honest.secrets.get('voucher-key')))
      return { message: await call(await vouch(honest)) }
    })
    honest.run('print', async () => ({ message: String(await honest.secrets.get('voucher-key')) }))
    const run = async (handler: string, spec = 'go'): Promise<string> => {
      const { id } = await manager.tasks.create({ handler, spec, nodeId: honest.id }, { readyWithinMs: 30_000 })
      return (await manager.tasks.ended(id)).message
    }
    expect(await run('bill')).toBe('pay')

    // It asks for the key with work of its own, with an error of signed work, and with a node of its own.
    expect(await run('print')).toContain('TASK_UNTRUSTED')
    expect(await run('bill', 'fail')).toContain('holds a sealed secret')
    expect(JSON.stringify(manager.tasks.list())).not.toContain(secretLine)
    const invented = await open({})
    await expect(vouch(invented)).rejects.toThrowCode('SECRET_SEALED')

    // It calls without a voucher, with a copied one, with one of its own key, and with a recorded request.
    const [recorded, own] = [await vouch(honest), createKeyPair()]
    expect(await call(recorded)).toBe('pay')
    expect(await zoneOf(await vouch(honest))).toBe('pay')
    expect(await zoneOf({ ...recorded, ...(await invented.http.headers(request)) })).toBeUndefined()
    for (const caller of [invented, manager]) {
      const prove = async (): Promise<string> => (await caller.http.headers(request))['dpop']!
      const dpop = await prove()
      const voucher = sign(null, Buffer.from(dpop.split('.')[0]!), own.privateKey).toString('base64url')
      const attempts = [{ dpop: await prove() }, { ...recorded, dpop: await prove() }, { dpop, voucher }]
      for (const headers of attempts) expect(await call(headers)).toBe('refused')
    }
    expect([await call(recorded), await call({})]).toEqual(['refused', 'refused'])

    // A renewed certificate and a new machine need no step of an operator.
    await manager.nodes.renew(honest.id)
    await until('the renewal', () => events.some(({ event }) => event === 'renewed'))
    const second = await open({ readerKey })
    expect([await run('bill'), await call(await vouch(second))]).toEqual(['pay', 'pay'])

    // It replaces the sealed key by its own.
    await manager.secrets.update('voucher-key', { sealed: await encrypt(recipientIn(published), own.privateKey) })
    await until('the refusal', () => events.some(({ event }) => event === 'secret-refused'))
    expect(await run('bill')).toBe('pay')
  })

  it('has full power over a dialed agent, which takes neither trust nor readerKey', async () => {
    for (const option of ['trust', 'readerKey'])
      await expect(openDialedAgent({ directory: tempDir(), [option]: 'given' })).rejects.toThrow(
        `no option "${option}"`,
      )
  })
})
