import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { memoryStore, openCa, openIdentity, postgresStore } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { closedAtEnd, newCsr } from '../../blocks/machine/support.ts'
import { send, V1 } from '../../blocks/protocol/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestDatabase } from '../support/postgres.ts'

const unlockKey = generateUnlockKey()

async function openServer(database: TestDatabase, directory = tempDir()) {
  const pool = new pg.Pool({ connectionString: database.url }).on('error', () => undefined)
  const shared = { store: postgresStore(pool), unlockKey }
  const ca = await openCa(shared)
  const tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ directory, ca })
  const servers: ReturnType<typeof me.serveHttps>[] = []
  const listen = async (port = 0): Promise<string> => {
    const server = me.serveHttps({ tokens, secrets }).listen(port, '127.0.0.1')
    servers.push(server)
    await once(server, 'listening')
    return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const close = async (): Promise<void> => {
    for (const server of servers.splice(0)) server.close()
    for (const block of [me, secrets, tokens, ca]) await block.close()
    if (!pool.ending) await pool.end()
  }
  return closedAtEnd({ ca, tokens, secrets, directory, listen, close, url: await listen() })
}
type Server = Awaited<ReturnType<typeof openServer>>

async function joinWithTask({ tokens, secrets, url }: Server) {
  const { token } = await tokens.create({ role: 'worker' })
  const identity = closedAtEnd(await openIdentity({ store: memoryStore(), url, token }))
  await secrets.grant({ taskId: identity.nodeId, nodeId: identity.nodeId, files: { card: 'card' } })
  return identity
}

/** Starts a worker, and returns each run of its task. */
async function startWorker(server: Server) {
  const runs: { readonly directory: string; readonly signal: AbortSignal }[] = []
  const stop = new AbortController()
  const working = receiveSecrets({
    identity: await joinWithTask(server),
    signal: stop.signal,
    onError: () => undefined,
    run: async (task) => {
      runs.push(task)
      await once(task.signal, 'abort')
    },
  })
  onTestFinished(async () => {
    stop.abort()
    await working
  })
  await until('the task', () => runs.length > 0)
  return runs
}

describePeer('two servers after a restore from pg_dump', needs('initdb'), () => {
  it('refuse an evicted node that connects first, and the other workers keep their tasks', async () => {
    const postgres = await startPostgres()
    onTestFinished(postgres.close)
    const warnings = collectWarnings('LEASTWISE_CA_RESTORED')
    const database = await postgres.createDatabase()
    const one = await openServer(database)
    const two = await openServer(database)
    await one.secrets.put('card', 'old')
    const workers = [await startWorker(one), await startWorker(two)]
    const stolen = await joinWithTask(one)
    const thief = { ...stolen.tls(), ca: stolen.trustBundle, servername: 'swarm-manager', agent: false }
    await stolen.close()
    expect((await send(`${two.url}${V1}secrets`, thief))[0]).toBe(200)

    const dump = await database.dump()
    await one.ca.evict(stolen.nodeId)
    await until('the note of the other server', () => existsSync(`${two.directory}/identity.evicted`))
    await Promise.all([one.close(), two.close()])
    const restoredDatabase = await postgres.createDatabase()
    await restoredDatabase.restore(dump)

    // No honest worker knows the new ports, so the thief is first.
    const restoredOne = await openServer(restoredDatabase, one.directory)
    const restoredTwo = await openServer(restoredDatabase, two.directory)
    expect(warnings()).toEqual([expect.stringContaining(stolen.nodeId), expect.stringContaining(stolen.nodeId)])
    expect(await restoredOne.ca.node(stolen.nodeId)).not.toBeNull()
    for (const { url } of [restoredOne, restoredTwo])
      for (const route of ['secrets', 'renew', 'host', 'evictions'])
        expect(await send(url + V1 + route, thief, { csr: await newCsr() })).toEqual([503, '{}'])

    await restoredOne.listen(Number(new URL(one.url).port))
    await restoredTwo.listen(Number(new URL(two.url).port))
    await restoredOne.secrets.put('card', 'new')
    for (const runs of workers) {
      await until('the new value', () => readFileSync(`${runs[0]!.directory}/card`, 'utf8') === 'new')
      expect(runs.map(({ signal }) => signal.aborted)).toEqual([false])
    }

    await restoredOne.ca.evict(stolen.nodeId)
    expect(await send(`${restoredOne.url}${V1}secrets`, thief)).toEqual([403, '{"code":"PEER_EVICTED"}'])
  })
})
