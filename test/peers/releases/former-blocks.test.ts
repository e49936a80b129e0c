// A program may load two releases, as when only one of its dependencies is updated. Their blocks must find each other.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type BlockEvent, memoryStore, openCa, openIdentity } from '@leastwise/identity/node'
import { openSecrets, receiveSecrets } from '@leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from '@leastwise/tokens/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { missRotations } from '../../identity/blocks/protocol/missed-rotation-support.ts'
import { openServer } from '../../identity/blocks/protocol/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject } from '../support/user-project.ts'

const OURS = { openCa, openIdentity, openJoinTokens, openSecrets, receiveSecrets }
type Calls = typeof OURS

async function installFormerCalls(): Promise<Calls> {
  const directory = join(tempDir(), 'former')
  await installProject(directory, [], await formerRelease())
  const load = createRequire(join(directory, 'package.json'))
  const modules = ['identity', 'tokens', 'secrets'].map((name): unknown => load(`leastwise/${name}/node`))
  return Object.assign({}, ...modules) as Calls
}

/** Joins, delivers a secret, evicts, and revokes a token during its join. So each link is used. */
async function useEachLink(calls: Calls, mix: string): Promise<void> {
  const events: BlockEvent[] = []
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await calls.openCa(shared)
  await using tokens = await calls.openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  await using secrets = await calls.openSecrets({ ...shared, ca, onEvent: (event) => void events.push(event) })
  await using identity = await calls.openIdentity({ directory: tempDir(), ca })
  await using server = identity.serveHttps({ tokens, secrets }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`

  const { token } = await tokens.create({ role: 'worker' })
  await using worker = await calls.openIdentity({ store: memoryStore(), url, token })
  const values: string[] = []
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  const ended = calls.receiveSecrets({
    identity: worker,
    signal: stop.signal,
    run: async ({ directory, signal }) => {
      values.push(readFileSync(join(directory, 'pin'), 'utf8'))
      await once(signal, 'abort')
    },
  })
  await secrets.put('db', '1234')
  await secrets.grant({ taskId: 'report', nodeId: worker.nodeId, files: { pin: 'db' } })
  await until(`the task of ${mix}`, () => values.length > 0)
  expect(values, mix).toEqual(['1234'])

  await ca.evict(worker.nodeId)
  const end = await until(`the release of ${mix}`, () => events.find(({ event }) => event === 'task-ended') ?? null)
  expect(end, mix).toMatchObject({ taskId: 'report', nodeId: worker.nodeId, state: 'orphaned' })
  expect(await ended, mix).toBe('evicted')

  const leaked = await tokens.create({ role: 'worker' })
  const { sign } = ca
  vi.spyOn(ca, 'sign').mockImplementationOnce(async (...request) => {
    await tokens.revoke(leaked.id)
    return await sign(...request)
  })
  const joining = calls.openIdentity({ store: memoryStore(), url, token: leaked.token })
  await expect(joining, mix).rejects.toMatchObject({ code: 'TOKEN_REVOKED' })
  const roles = (await ca.nodes()).map(({ role }) => role)
  expect(roles, mix).toEqual(['manager'])
}

describePeer('the blocks of the last release', lacksFormerRelease(), () => {
  it('work beside ours in one process, in both directions', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const former = await installFormerCalls()
    const warnings = vi.spyOn(process, 'emitWarning')
    onTestFinished(() => warnings.mockRestore())
    for (const name of ['openCa', 'openIdentity'] as const) {
      await useEachLink({ ...OURS, [name]: former[name] }, `the former ${name} among our calls`)
      await useEachLink({ ...former, [name]: OURS[name] }, `our ${name} among the former calls`)
    }
    expect(warnings.mock.calls).toEqual([])
  })

  it('has workers that return after a rotation which they have missed', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const former = await installFormerCalls()
    const { store, own, nodeId } = await missRotations(1)
    const { ca, url } = await openServer({ store })
    await using worker = await former.openIdentity({ store: own, url })
    await until('the new root', () => worker.trustBundle.includes(ca.trustBundle))
    await worker.updateEvictions(await ca.evictions())
    expect([worker.nodeId, worker.trustBundle]).toEqual([nodeId, ca.trustBundle])
  })
})
