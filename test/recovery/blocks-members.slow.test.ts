// Each test steals a credential, derives more from it, follows docs/operations/after-a-leak.md, and tries all again.
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { createLocalJWKSet, type JSONWebKeySet } from 'jose'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd } from '../blocks/machine/support.ts'
import { send } from '../blocks/protocol/support.ts'
import { blocks } from '../docs/blocks.ts'
import { createJwtSigner, jobClaims } from '../support/jwt-issuer.ts'
import { tempDir } from '../support/temp-dir.ts'
import { collectWarnings } from '../support/warnings.ts'
import { copyOf, keyOf, openBlocksCluster, type Tokens } from './support/blocks-cluster.ts'

interface JwtRecipe {
  readonly acceptJwts: (tokens: Tokens, rules: object) => Tokens
}

async function importJwtRecipe(): Promise<JwtRecipe> {
  const page = readFileSync(join(import.meta.dirname, '../../examples/recipes/ci-jwt.md'), 'utf8')
  const { text } = blocks(page).find(({ flags }) => flags[0] === 'accept-jwts.mjs')!
  const [file, jose] = [join(tempDir(), 'recipe.mjs'), pathToFileURL(createRequire(import.meta.url).resolve('jose'))]
  writeFileSync(file, text.replace("'jose'", JSON.stringify(jose)))
  return (await import(file)) as JwtRecipe
}

describe('the blocks after the steps for a leak', () => {
  it('refuse a leaked join token and its renewed node, and keep the honest node of that token', async () => {
    const { server, invite, start, read, evictAndChangeSecrets, expectRecovery } = await openBlocksCluster()
    const { id, token } = await invite()
    const ours = await start(token)

    // Steal
    const thief = await start(token)
    const first = keyOf(thief)
    expect(await read(first)).toBe('old')

    // Derive
    await thief.renewNow()
    const refused = [first, keyOf(thief)]

    // Recover
    await server.tokens.revoke(id)
    for (const { nodeId, tokenId } of await server.ca.nodes())
      if (tokenId === id && nodeId !== ours.nodeId) await evictAndChangeSecrets(nodeId)

    // Verify
    const also = async (): Promise<void> => {
      await expect(start(token)).rejects.toThrowCode('TOKEN_REVOKED')
      expect(server.tokens.list().find((one) => one.id === id)).toMatchObject({ state: 'revoked', uses: 2 })
    }
    await expectRecovery({ refused, members: [ours], also })
  })

  it('refuse a used and an unused leaked JWT, and admit the next job', async () => {
    const [{ acceptJwts }, platform, used] = [await importJwtRecipe(), createJwtSigner(), new Set<string>()]
    const rules = {
      ...{ issuer: 'platform', audience: 'fleet', subject: 'repo:ada/shop' },
      keys: createLocalJWKSet(JSON.parse(platform.keys) as JSONWebKeySet),
      isFirstUse: (jti: string) => !used.has(jti) && Boolean(used.add(jti)),
    }
    const { server, url, read, evictAndChangeSecrets, expectRecovery } = await openBlocksCluster({
      wrapTokens: (tokens) => acceptJwts(tokens, rules),
    })
    const startJob = async (jti: string) => {
      const token = (): string => platform.sign({ ...jobClaims(rules.issuer, rules.audience, Date.now()), jti })
      const { trustBundle } = server.ca
      return closedAtEnd(await openIdentity({ store: memoryStore(), url, trustBundle, token }))
    }

    // Steal
    const leaked = ['used', 'unused']
    const thief = await startJob('used')
    const first = keyOf(thief)
    expect(await read(first)).toBe('old')

    // Derive
    await thief.renewNow()
    const refused = [first, keyOf(thief)]

    // Recover
    for (const jti of leaked) used.add(jti)
    for (const { nodeId, tokenId = '' } of await server.ca.nodes())
      if (leaked.includes(tokenId)) await evictAndChangeSecrets(nodeId)

    // Verify
    const also = async (): Promise<void> => {
      for (const jti of leaked) await expect(startJob(jti)).rejects.toThrowCode('TOKEN_EXHAUSTED')
    }
    await expectRecovery({ refused, members: [await startJob('next')], also })
  })

  it("refuse the copy of a worker's disk and its renewal, and let the real machine join again", async () => {
    collectWarnings()
    const { server, events, invite, start, read, evictAndChangeSecrets, expectRecovery } = await openBlocksCluster()
    const disk = tempDir()
    const victim = await start((await server.tokens.create({ role: 'worker', zone: 'pay' })).token, disk)

    // Steal
    const thief = await start(undefined, copyOf(disk))
    const first = keyOf(thief)
    expect(await read(first)).toBe('old')

    // Derive
    await thief.renewNow()
    await victim.renewNow()
    const refused = [first, keyOf(thief), keyOf(victim)]

    // Recover
    const reported = events.flatMap((one) => (one.event === 'identity-duplicated' ? [one.nodeId] : []))
    expect(reported).toEqual([victim.nodeId])
    await evictAndChangeSecrets(victim.nodeId)

    // Verify
    await expectRecovery({ refused, members: [await start((await invite()).token)] })
  })

  it("refuse a server's logged key and its renewal, and give the server a new identity", async () => {
    collectWarnings()
    const { server, url, directory, invite, start, read, restart, awaitRotation, expectRecovery } =
      await openBlocksCluster()

    // Steal
    const [logged, formerRoot] = [keyOf(server.me), server.ca.trustBundle]
    expect(await read(logged)).not.toBe('refused')

    // Derive
    const key = createNodeKey()
    const [, body] = await send(
      `${url}/.leastwise/v1/renew`,
      { ...logged, method: 'POST' },
      JSON.stringify({ csr: (await createCsr(key)).pem }),
    )
    const renewed = {
      ...logged,
      cert: (JSON.parse(body) as { certificate: string }).certificate,
      key: exportPrivateKey(key, 'pem'),
    }
    expect(await read(renewed)).not.toBe('refused')

    // Recover
    await server.ca.evict(server.me.nodeId)
    await server.close()
    rmSync(join(directory, 'identity.key'))
    await restart()
    for (const { id } of server.tokens.list()) await server.tokens.revoke(id)
    await server.ca.rotateRoot()
    await awaitRotation()
    await server.secrets.put('card', 'new')

    // Verify
    const joined = await start((await invite()).token)
    expect(joined.trustBundle).not.toContain(formerRoot)
    await expectRecovery({ refused: [logged, renewed], members: [joined] })
  })

  it("undo the tokens, grants and promotions that were made with an operator's login", async () => {
    const { server, events, honest, invite, start, read, evictAndChangeSecrets, expectRecovery } =
      await openBlocksCluster()
    const ours = await start((await invite()).token)

    // Steal
    const since = events.length
    const { token } = await invite()
    await server.secrets.grant({ taskId: 'planted', nodeId: honest.nodeId, files: { key: 'card' } })
    await server.ca.setRole(ours.nodeId, 'manager')

    // Derive
    const key = keyOf(await start(token))
    expect(await read(key)).toBe('old')

    // Recover
    const changes = events.slice(since).flatMap((one) => (one.event === 'changed' ? [one] : []))
    expect(changes.map(({ operation }) => operation)).toEqual(['token/create', 'task/run', 'node/promote'])
    const [leaked, task, promoted] = changes.map(({ targets }) => String(targets[0]!.id))
    await server.tokens.revoke(leaked!)
    await server.secrets.release(task!)
    await server.ca.setRole(promoted!, 'worker')
    for (const { nodeId, tokenId } of await server.ca.nodes())
      if (tokenId === leaked) await evictAndChangeSecrets(nodeId)

    // Verify
    const also = async (): Promise<void> => {
      await expect(start(token)).rejects.toThrowCode('TOKEN_REVOKED')
      expect(await server.secrets.grants()).toEqual([])
      expect(await server.ca.node(ours.nodeId)).toMatchObject({ role: 'worker' })
    }
    await expectRecovery({ refused: [key], members: [ours], also })
  })
})
