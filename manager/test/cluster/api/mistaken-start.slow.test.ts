import { execFileSync } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type Node, openManager, openNode } from 'leastwise'
import { createRoot } from 'leastwise/identity/x509'
import { callManager } from 'leastwise/operator'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { readJoinToken } from '../../../packages/cli/src/flags/joining/token-flags.ts'

let directory: string
beforeEach(() => {
  // The path must be short, because it holds sockets.
  directory = mkdtempSync(join(tmpdir(), 'lw-'))
})
afterEach(() => {
  vi.restoreAllMocks()
  rmSync(directory, { recursive: true, force: true })
})

const at = (name: string): string => join(directory, name)
const open = async (name: string, more: object = {}) =>
  await openManager({ directory: at(name), listen: '127.0.0.1:0', ...more })

async function rotateRoot(name: string): Promise<void> {
  await callManager(at(name), { path: 'root/rotate', body: { tokenOverlapMs: 0 } })
  await until('the end of the rotation', async () => {
    const { phase } = await callManager<{ readonly phase: string }>(at(name), { path: 'root/status' })
    return phase === 'idle'
  })
}

it('a manager refuses to advertise a multicast address, and creates no cluster', async () => {
  await expect(open('manager', { advertise: '224.0.0.1:4242' })).rejects.toThrowCode('ADDRESS_INVALID')
  expect(existsSync(at('manager'))).toBe(false)
})

it.each(['127.0.0.1:0', '0.0.0.0:0'])(
  'a manager that advertises %s tells nodes the port on which it listens',
  async (advertise) => {
    await using manager = await open('manager', { advertise })
    expect(manager.address).toMatch(/^127\.0\.0\.1:[1-9]/)
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using node = await openNode({ directory: at('node'), managers: [manager.address], token })
    node.run(() => undefined)
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
    expect((await manager.tasks.ended(id)).state).toBe('complete')
  },
)

it('if the clock was two days ahead when the cluster was created, nodes can join only after a root rotation', async () => {
  const { now } = Date
  const ahead = vi.spyOn(Date, 'now').mockImplementation(() => now() + 2 * 86_400_000)
  await (await open('manager')).close()
  ahead.mockRestore()
  await using manager = await open('manager')
  const joined = async () =>
    await openNode({
      ...{ directory: at('node'), managers: [manager.address] },
      token: (await manager.tokens.create({ role: 'worker' })).token,
    })
  await expect(joined()).rejects.toThrow('rotate the root')
  await rotateRoot('manager')
  await using node = await joined()
  expect(node.clusterId).toBe(manager.clusterId)
})

describe('an unusable key file in a cluster with one manager', () => {
  const refusal = async (): Promise<string> => await open('manager').then(() => 'it opened', String)

  it('the error advises chown if another user owns the key file', requires('root'), async () => {
    await (await open('manager')).close()
    chownSync(at('manager/state/node.key'), 12_345, 0)
    expect(await refusal()).toMatch(/another user \(12345\); run as that user, or give it to user 0 \(chown\)/)
    chownSync(at('manager/state/node.key'), 0, 0)
    await (await open('manager')).close()
  })

  it('the error advises a restore from a backup if the key file is damaged', async () => {
    await (await open('manager')).close()
    writeFileSync(at('manager/state/node.key'), 'damaged')
    expect(await refusal()).toMatch(/restore it from a backup; a worker can also/)
  })
})

describe('a join token for a data directory that already has an identity', () => {
  const workerToken = async (manager: Manager): Promise<string> =>
    (await manager.tokens.create({ role: 'worker' })).token
  const start = async (address: string, token: string, events: string[] = []): Promise<Node> =>
    await openNode({ directory: at('node'), managers: [address], token, onEvent: ({ event }) => events.push(event) })

  it('a node that is given the token of another cluster fails, and keeps its identity', async () => {
    await using former = await open('former')
    await using other = await open('other')
    const [used, token] = [await workerToken(former), await workerToken(other)]
    const first = await start(former.address, used)
    await first.close()
    // The node still reaches its former manager at the stored address.
    const ended = start(other.address, token).then(async ({ closed }) => await closed)
    await expect(ended).rejects.toThrowCode('TOKEN_OF_ANOTHER_CLUSTER')
    const again = await start(former.address, used)
    await again.close()
    expect(again.id).toBe(first.id)
    rmSync(at('node'), { recursive: true })
    await using joined = await start(other.address, token)
    expect(joined.clusterId).toBe(other.clusterId)
  })

  it('a node that has an identity starts even if its token is already used, is invalid, or predates a root rotation', async () => {
    await using manager = await open('manager')
    const used = await workerToken(manager)
    const reported = async (token: string, meanwhile?: (events: string[]) => Promise<void>): Promise<boolean> => {
      const events: string[] = []
      const node = await start(manager.address, token, events)
      await until('a session', () => events.includes('session'))
      await meanwhile?.(events)
      await node.close()
      expect(await node.closed).toBe('closed')
      return events.includes('token-unused')
    }
    expect([await reported(used), await reported('no token')]).toEqual([false, false])
    const rotate = async (events: string[]): Promise<void> => {
      await rotateRoot('manager')
      await until(
        'the bundle without the former root',
        () => events.filter((event) => event === 'trust-bundle').length > 1,
      )
    }
    expect(await reported(used, rotate)).toBe(false)
    expect(await reported(used)).toBe(true)
  })

  it('a node that already has an identity emits token-unused if its manager now belongs to another cluster with the same CA', async () => {
    const { certificate, privateKey } = await createRoot({ now: Date.now(), serial: new Uint8Array(20).fill(7) })
    const ownCa = { certificates: certificate.pem, privateKey }
    const former = await open('former', { ownCa })
    await (await start(former.address, await workerToken(former))).close()
    await former.close()
    await using other = await open('other', { ownCa, listen: former.address })
    const events: string[] = []
    await using _node = await start(other.address, await workerToken(other), events)
    await expect.poll(() => events, { timeout: 60_000 }).toContain('token-unused')
  })

  it('if the join token is optional, a token file that is a named pipe is not read, because the read could block', () => {
    execFileSync('mkfifo', [at('pipe')])
    const given = { options: { 'token-file': at('pipe') }, positionals: [], rest: [] }
    expect(() => readJoinToken(given, 'optional')).toThrowCode('TOKEN_NEEDED')
  })

  it('a manager fails with TOKEN_OF_ANOTHER_CLUSTER if it is told to join another cluster', async () => {
    await (await open('former')).close()
    await using other = await open('other')
    const { token } = await other.tokens.create({ role: 'manager' })
    const events: object[] = []
    const onEvent = (event: object): number => events.push(event)
    // On a busy machine the refusal comes after the start.
    await using _late = await open('former', { managers: [other.address], token, onEvent }).catch(() => null)
    await expect
      .poll(() => events, { timeout: 60_000 })
      .toContainEqual(expect.objectContaining({ event: 'failed', code: 'TOKEN_OF_ANOTHER_CLUSTER' }))
  })
})
