// An administrator's command opens its identity, and closes it at once.
import type { IncomingMessage } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { memoryStore } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { createRotationWait } from '../../../blocks/machine/src/identity/renewal/rotation-wait.ts'
import { until } from '../../support/until.ts'
import { DOWN, type MachineOptions, openServer, V1 } from './support.ts'

/** `openIdentity` waits this long for a confirmation. */
const ROTATION_MS = 5000

async function setUp() {
  const server = await openServer()
  const store = memoryStore()
  const runCommand = async (options: MachineOptions = {}): Promise<string> => {
    await using admin = await server.join({ store, onRenewalFailed: () => undefined, ...options })
    return admin.nodeId
  }
  const nodeId = await runCommand()
  const delaysRotation = async (): Promise<boolean> => (await server.ca.node(nodeId))?.delaysRotation === true
  return { ...server, nodeId, runCommand, delaysRotation }
}

async function measureMs(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return performance.now() - startedAt
}

describe('a short command during a root rotation', () => {
  it('confirms the new root, also if its stored list announces an earlier rotation', async () => {
    const { ca, runCommand, delaysRotation } = await setUp()
    for (let round = 0; round < 2; round += 1) {
      await ca.rotateRoot()
      expect(await delaysRotation()).toBe(true)
      await runCommand()
      expect(await delaysRotation()).toBe(false)
      await until('the end of the rotation', () => ca.nextRoot === null)
    }
  })

  it('does not wait for a server that is down, or after its eviction', async () => {
    const { ca, join, nodeId, runCommand } = await setUp()
    // This node keeps the rotation from ending.
    await (await join()).close()
    await ca.rotateRoot()
    await runCommand()
    expect(await measureMs(async () => await runCommand({ url: DOWN }))).toBeLessThan(ROTATION_MS)
    await ca.evict(nodeId)
    expect(await measureMs(async () => await runCommand({ token: undefined }))).toBeLessThan(ROTATION_MS)
  })

  it('waits five seconds for a server that does not answer its renewal, or until its signal aborts', async () => {
    const { ca, server, runCommand, delaysRotation } = await setUp()
    await ca.rotateRoot()
    let onRenewal = (): void => undefined
    const emit = server.emit.bind(server) as (event: string, ...values: unknown[]) => boolean
    vi.spyOn(server, 'emit').mockImplementation((event: unknown, ...values: unknown[]) => {
      const isRenewal = event === 'request' && (values[0] as IncomingMessage).url === `${V1}renew`
      if (isRenewal) onRenewal()
      return isRenewal || emit(event as string, ...values)
    })
    expect(await measureMs(runCommand)).toBeGreaterThan(ROTATION_MS - 100)

    const opening = new AbortController()
    onRenewal = () => opening.abort()
    expect(await measureMs(async () => await runCommand({ signal: opening.signal }))).toBeLessThan(ROTATION_MS)
    expect(await delaysRotation()).toBe(true)
  })
})

it('the wait for a rotation ends only with the result for its own root', async () => {
  const rotation = createRotationWait()
  rotation.announce('second')
  const waiting = rotation.wait().then(() => 'settled')
  rotation.settle('first')
  rotation.settle(null)
  expect(await Promise.race([waiting, pause(1, 'waiting')])).toBe('waiting')
  rotation.settle('second')
  expect(await waiting).toBe('settled')
})
