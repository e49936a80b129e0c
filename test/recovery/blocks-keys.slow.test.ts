// Each test steals a key, derives more from it, follows docs/operations/after-a-leak.md, and tries all again.
import { createServer, type Server } from 'node:https'
import { json } from 'node:stream/consumers'
import { type Ca, memoryStore, type OpenIdentity, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, listen, newGrant } from '../blocks/machine/support.ts'
import { send, V1 } from '../blocks/protocol/support.ts'
import { tempDir } from '../support/temp-dir.ts'
import { collectWarnings } from '../support/warnings.ts'
import { copyOf, keyOf, openBlocksCluster, openServer } from './support/blocks-cluster.ts'

type Cluster = Awaited<ReturnType<typeof openBlocksCluster>>
const ignore = (): void => undefined

/** Adds a node that has the role of a manager, but not the CA. */
async function addManager({ server, invite, start }: Cluster): Promise<OpenIdentity> {
  const identity = await start((await invite()).token)
  await server.ca.setRole(identity.nodeId, 'manager')
  await identity.renewNow()
  return identity
}

/** Starts a machine whose certificate comes from the thief's CA, and which renews at the real server. */
async function forgeWorker({ start }: Cluster, ca: Ca, nodeId: string): Promise<OpenIdentity> {
  const directory = tempDir()
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, { nodeId, role: 'worker', zone: 'pay' })
  await (await openIdentity({ directory, trustBundle: ca.trustBundle, join: sign, renew: sign })).close()
  return await start(undefined, directory)
}

/** A server with a manager's key, which keeps the token of each machine that tries to join. */
function createImpostor(manager: OpenIdentity, caught: string[]): Server {
  const [{ cert, key }, { trustBundle }] = [manager.tls(), manager]
  return createServer({ cert, key }, (request, response) => {
    if (request.url !== `${V1}join`) return void response.end(JSON.stringify({ trustBundle }))
    void json(request).then((body) => {
      caught.push((body as { readonly token: string }).token)
      response.writeHead(403).end(JSON.stringify({ code: 'TOKEN_UNKNOWN', message: 'refused' }))
    })
  })
}

/** Follows "The root of the blocks", while the thief's machines try to follow the rotation. */
async function replaceRoot(cluster: Cluster, ours: readonly OpenIdentity[], thieves: readonly OpenIdentity[]) {
  const { server, honest } = cluster
  await cluster.changeUnlockKey()
  for (const { id } of server.tokens.list()) await server.tokens.revoke(id)
  await server.ca.rotateRoot({ exposed: true })
  for (const thief of thieves) await thief.renewNow().catch(ignore)
  const managers = ours.filter(({ role }) => role === 'manager')
  for (const { nodeId } of managers) await server.ca.setRole(nodeId, 'worker')
  await cluster.awaitRotation(...ours, ...thieves)
  const checked = [server.me, honest, ...ours].filter(({ trustBundle }) => trustBundle === server.ca.trustBundle)
  for (const { nodeId } of await server.ca.nodes())
    if (!checked.some((one) => one.nodeId === nodeId)) await server.ca.evict(nodeId)
  for (const { nodeId } of managers) await server.ca.setRole(nodeId, 'manager')
  await server.secrets.put('card', 'new')
}

describe('the blocks after the steps for a leak', () => {
  it("refuse each identity from the root's key, also one that was renewed before the rotation", async () => {
    collectWarnings()
    const cluster = await openBlocksCluster()
    const { directory, firstKey, events, honest, invite, start, read } = cluster
    const [victim, manager] = [await start((await invite()).token), await addManager(cluster)]

    // Steal
    const ca = closedAtEnd(await openCa({ directory: copyOf(directory), unlockKey: firstKey }))
    const thieves = []
    for (const { nodeId } of [honest, victim, newGrant()]) thieves.push(await forgeWorker(cluster, ca, nodeId))
    const forged = thieves.map(keyOf)
    expect(await read(forged[0]!)).toBe('old')

    // Derive
    for (const thief of thieves.slice(1)) await thief.renewNow()
    expect(events).toContainEqual(expect.objectContaining({ event: 'certificate-unrecorded', nodeId: victim.nodeId }))

    // Recover
    await replaceRoot(cluster, [victim, manager], thieves)

    // Verify
    await cluster.expectRecovery({ refused: [...forged, ...thieves.map(keyOf)], members: [manager] })
    expect(manager.role).toBe('manager')
  })

  it("refuse a server from a backup of the server's disk, and the renewal of its key", async () => {
    collectWarnings()
    const cluster = await openBlocksCluster()
    const { directory, url, firstKey: unlockKey, honest, read } = cluster

    // Steal
    const guess = openServer({ directory: copyOf(directory), unlockKey: generateUnlockKey() })
    await expect(guess).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    const copy = await openServer({ directory: copyOf(directory), unlockKey })
    const visitCopy = async () => await send(`https://127.0.0.1:${copy.port}`, honest.clientOptions())
    expect(await visitCopy()).toEqual([200, 'old'])

    // Derive
    const thief = closedAtEnd(
      await openIdentity({ directory: copyOf(directory), unlockKey, url, onRenewalFailed: ignore }),
    )
    const renewForEver = async (): Promise<never> => {
      for (;;) await thief.renewNow()
    }
    await expect(renewForEver()).rejects.toThrowCode('RENEWALS_TOO_MANY')
    expect(await read(keyOf(thief))).not.toBe('refused')

    // Recover
    await replaceRoot(cluster, [], [thief])

    // Verify
    const also = async (): Promise<void> => await expect(visitCopy()).rejects.toThrow(/certificate/)
    await cluster.expectRecovery({ refused: [keyOf(copy.me), keyOf(thief)], also })
  })

  it("give no new machine's token to the thief of a server without the CA", async () => {
    const cluster = await openBlocksCluster()
    const { server, invite, start, awaitRotation, expectRecovery } = cluster

    // Steal
    const thief = await addManager(cluster)
    const [key, caught] = [keyOf(thief), [] as string[]]
    const url = await listen(createImpostor(thief, caught))
    const joinAtThief = async (token: string): Promise<void> =>
      await expect(openIdentity({ store: memoryStore(), url, token })).rejects.toThrow()

    // Derive
    const { token } = await invite()
    await joinAtThief(token)
    expect(caught).toEqual([token])

    // Recover
    await server.ca.evict(thief.nodeId)
    for (const { id } of server.tokens.list()) await server.tokens.revoke(id)
    await server.ca.rotateRoot()
    await awaitRotation()

    // Verify
    const also = async (): Promise<void> => {
      await joinAtThief((await invite()).token)
      expect(caught).toEqual([token])
      await expect(start(token)).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    }
    await expectRecovery({ refused: [key], value: 'old', also })
  })

  it('open no new copy of any block with the former unlock key', async () => {
    const { server, directory, url, firstKey: unlockKey, changeUnlockKey, expectRecovery } = await openBlocksCluster()
    const attemptsOn = (copy: string) => [
      async () => await openCa({ directory: copy, unlockKey }),
      async () => await openJoinTokens({ directory: copy, unlockKey, trustBundle: server.ca.trustBundle }),
      async () => await openSecrets({ directory: copy, unlockKey, ca: server.ca }),
      async () => await openIdentity({ directory: copy, unlockKey, url }),
    ]

    // Steal
    for (const open of attemptsOn(copyOf(directory))) await (await open()).close()

    // Derive: the key gives nothing but the content of a backup.
    const backup = copyOf(directory)

    // Recover
    await changeUnlockKey()

    // Verify
    const also = async (): Promise<void> => {
      for (const open of attemptsOn(copyOf(directory))) await expect(open()).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    }
    await expectRecovery({ value: 'old', also })
    const older = await openServer({ directory: backup, unlockKey })
    expect(await older.secrets.list(), 'an older backup still opens').toMatchObject([{ name: 'card' }])
  })
})
