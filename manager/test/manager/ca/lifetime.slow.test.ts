import { systemClock, systemRandom } from 'leastwise/identity/node'
import { joinCluster, type ManagerLink, openManagerLink } from 'leastwise/swarm/node'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { DEFAULT_SHORTENING_WINDOW } from '../../../../blocks/membership/src/renewal/overlong.ts'
import { until } from '../../../../test/support/until.ts'
import type { ClusterSettingsAnswer } from '../../../packages/contract/src/answers/settings.ts'
import { type Manager, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { answerOf, refusalCode } from '../../cluster/support/operator-command.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

let sandbox: Sandbox
let manager: Manager

beforeAll(async () => {
  sandbox = new Sandbox()
  manager = await sandbox.manager()
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

const operate = async (...args: readonly string[]) => await manager.operate(args)
const settings = async (): Promise<ClusterSettingsAnswer> => await answerOf(await operate('cluster', 'settings'))

describe('the settings of a cluster', () => {
  it('shortening the certificate lifetime makes every node and the manager renew immediately', async () => {
    const worker = await sandbox.worker(manager, 'one')
    const from = Date.now()
    expect(await settings()).toEqual({
      nodeCertificateLifetimeMs: 90 * DAY_MS,
      recoveryGraceMs: 7 * DAY_MS,
      overlong: 0,
      taskHistory: 10_000,
    })
    const changed = answerOf<ClusterSettingsAnswer>(await operate('cluster', 'update', '--cert-lifetime', '1h'))
    expect(changed).toMatchObject({ nodeCertificateLifetimeMs: HOUR_MS, overlong: 2 })
    const renewed = await worker.process.wait('renewed')
    expect(renewed['reason']).toBe('asked')
    expect(renewed['notAfter']).toBeLessThanOrEqual(Date.now() + HOUR_MS)
    expect(renewed['notAfter']).toBeGreaterThan(from + HOUR_MS - 2000)
    await manager.process.wait('renewed')
    await until('nobody has a longer one', async () => (await settings()).overlong === 0)
    expect(worker.process.events.filter(({ event }) => event === 'renewed').length).toBe(1)
    expect(await worker.process.wait('clock-skew')).toMatchObject({ skewed: false })
  })

  it('extending the certificate lifetime causes no renewal', async () => {
    const before = manager.process.events.filter(({ event }) => event === 'renewed').length
    const changed = answerOf<ClusterSettingsAnswer>(await operate('cluster', 'update', '--cert-lifetime', '30d'))
    expect(changed).toMatchObject({ nodeCertificateLifetimeMs: 30 * DAY_MS, overlong: 0 })
    expect(manager.process.events.filter(({ event }) => event === 'renewed').length).toBe(before)
  })

  it("nodes can join even if the certificate lifetime is longer than the root's remaining validity", async () => {
    answerOf(await operate('cluster', 'update', '--cert-lifetime', '7300d'))
    const worker = await sandbox.worker(manager, 'long')
    const { notAfter } = await worker.process.wait('joined')
    expect(notAfter).toBeGreaterThan(Date.now() + 7290 * DAY_MS)
    answerOf(await operate('cluster', 'update', '--cert-lifetime', '30d'))
  })

  it('an operator can set and remove the grace period in which a node with an expired certificate may recover', async () => {
    const set = async (grace: string) =>
      answerOf<ClusterSettingsAnswer>(await operate('cluster', 'update', '--recovery-grace', grace)).recoveryGraceMs
    expect(await set('2d')).toBe(2 * DAY_MS)
    expect(await set('none')).toBe(0)
  })

  it('refuses an invalid certificate lifetime or grace period with an error code', async () => {
    const update = async (...args: readonly string[]) => refusalCode(await operate('cluster', 'update', ...args))
    expect(await update('--cert-lifetime', '59m')).toBe('LIFETIME_TOO_SHORT')
    expect(await update('--cert-lifetime', '0h')).toBe('USAGE')
    expect(await update('--recovery-grace', '8d')).toBe('USAGE')
  })

  it('"node approve" refuses a node that is unknown or is not waiting for approval', async () => {
    expect(answerOf(await operate('node', 'waiting'))).toEqual([])
    const [first] = answerOf<readonly { readonly id: string }[]>(await operate('node', 'ls'))
    expect(refusalCode(await operate('node', 'approve', first?.id ?? ''))).toBe('RECOVERY_UNKNOWN')
    expect(refusalCode(await operate('node', 'approve', 'zzzz'))).toBe('NOT_FOUND')
  })
})

it('connected nodes that never renew their certificates do not delay the renewal of other nodes', async () => {
  const own = await sandbox.manager('idle')
  const honest = await sandbox.worker(own, 'honest')
  const links: ManagerLink[] = []
  const beats: NodeJS.Timeout[] = []
  const joinAndStay = async (): Promise<void> => {
    const signal = AbortSignal.timeout(60_000)
    const joining = { addresses: [own.address], token: own.workerToken } as const
    const credentials = await joinCluster({ ...joining, clock: systemClock, random: systemRandom, signal })
    const link = openManagerLink(own.address, { kind: 'identity', credentials })
    links.push(link)
    const { dispatcher } = link
    const first = await dispatcher.session({ sessionId: '' })[Symbol.asyncIterator]().next()
    const sessionId = first.done === true ? '' : first.value.sessionId
    beats.push(setInterval(() => void dispatcher.heartbeat({ sessionId }).catch(() => undefined), 3000))
  }
  for (let at = 0; at < DEFAULT_SHORTENING_WINDOW; at += 10) await Promise.all(Array.from({ length: 10 }, joinAndStay))
  answerOf(await own.operate(['cluster', 'update', '--cert-lifetime', '1h']))
  await honest.process.wait('renewed')
  beats.forEach(clearInterval)
  for (const link of links) link[Symbol.dispose]()
})
