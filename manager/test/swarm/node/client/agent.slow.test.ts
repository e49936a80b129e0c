import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { setImmediate as turn } from 'node:timers/promises'
import { parseCertificateChain } from 'leastwise/identity'
import type { PendingKey } from 'leastwise/identity/node/parts'
import { serverContextOptions, systemClock } from 'leastwise/identity/node/parts'
import { type AssignmentSet, SwarmError, type Task } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { listening } from '../../../../../test/blocks/mtls/support/hot-tls-support.ts'
import { identityOf } from '../../../../../test/blocks/mtls/support/tls-support.ts'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { CALL_TIMEOUT_MS } from '../../../../packages/swarm/src/node/client/manager-link.ts'
import type { Clock } from '../../../../packages/swarm/src/ports.ts'
import { hurriedClock } from '../../../support/hurried-clock.ts'
import { probeAgent } from '../../../support/swarm-probe.ts'
import { startManager } from '../../../support/swarm-server.ts'

const TASK: Task = {
  id: 'task1',
  nodeId: 'node1',
  serviceId: '',
  serviceName: 'web',
  slot: 1,
  state: 'assigned',
  desiredState: 'running',
  networks: [],
  container: {
    image: '',
    labels: {},
    command: ['sleep', '1'],
    args: [],
    hostname: '',
    env: ['A=b'],
    dir: '/',
    user: '',
    stopGraceMs: 1500,
    secrets: [{ secretId: 'secret1', secretName: 'db', target: 'db', uid: '0', gid: '0', mode: 0o400 }],
  },
}
const SECRET = { id: 'secret1', name: 'db', labels: {}, value: new TextEncoder().encode('value') }

const COMPLETE: AssignmentSet = {
  kind: 'complete',
  appliesTo: '',
  resultsIn: '1',
  changes: [
    { action: 'update', item: { kind: 'secret', secret: SECRET } },
    { action: 'update', item: { kind: 'task', task: TASK } },
  ],
}
const REMOVAL: AssignmentSet = {
  kind: 'incremental',
  appliesTo: '1',
  resultsIn: '2',
  changes: [
    { action: 'remove', item: { kind: 'task', id: 'task1' } },
    { action: 'remove', item: { kind: 'secret', id: 'secret1' } },
  ],
}

const until = async (holds: () => boolean): Promise<void> => {
  while (!holds()) await turn()
}

describe('an agent', () => {
  it("registers with the manager, sends the node's description, and keeps the session alive", async () => {
    const { address, member, manager, sessions, cluster } = await startManager({ periodMs: 400 })
    const credentials = await member()
    const agent = probeAgent({ credentials, managers: [address] })
    const { sessionId } = await agent.next('session')
    expect(manager.descriptions.get(credentials.nodeId)).toMatchObject({ hostname: 'test-node', labels: { zone: 'a' } })
    const { tls } = manager.descriptions.get(credentials.nodeId)!
    expect(tls).toEqual({
      trustRoot: credentials.trustBundle,
      issuerSubject: cluster.root.subject.der,
      issuerPublicKey: cluster.root.publicKey,
    })
    const first = sessions.list()[0]!.lastHeartbeatAt
    await until(() => (sessions.list()[0]?.lastHeartbeatAt ?? 0) > first + 300)
    expect(sessions.list()).toMatchObject([{ nodeId: credentials.nodeId, sessionId }])
    expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
  })

  it('applies assignments unchanged and in order, with secrets before tasks', async () => {
    const { address, member, manager } = await startManager()
    manager.work.set([COMPLETE])
    const agent = probeAgent({ credentials: await member(), managers: [address] })
    await agent.next('assignments')
    manager.work.set([COMPLETE, REMOVAL])
    await until(() => agent.applied.length === 2)
    expect(agent.applied).toEqual([COMPLETE, REMOVAL])
  })

  it('reopens the assignment stream after a sequence gap, or after the worker fails to apply assignments', async () => {
    const { address, member, manager } = await startManager()
    manager.work.set([COMPLETE, { ...REMOVAL, appliesTo: '7' }])
    const agent = probeAgent({
      credentials: await member(),
      managers: [address],
      apply: async (_set, count) => {
        if (count === 1) throw Object.assign(new Error('disk full'), { code: 'MOUNT_FULL' })
      },
    })
    expect(await agent.next('assignments-failed')).toMatchObject({ code: 'MOUNT_FULL' })
    await until(() =>
      agent.events.some((event) => event.type === 'assignments-failed' && event.code === 'ASSIGNMENT_GAP'),
    )
    manager.work.set([COMPLETE, REMOVAL])
    await until(() => agent.applied.at(-1)?.resultsIn === '2')
    expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
  })

  it('cancels each stream that it stops reading', async () => {
    const { address, member, manager } = await startManager({ clock: hurriedClock(5) })
    const warnings: string[] = []
    const onWarning = ({ name }: Error): void => void warnings.push(name)
    process.on('warning', onWarning)
    onTestFinished(() => void process.off('warning', onWarning))
    manager.work.set([COMPLETE])
    const agent = probeAgent({
      credentials: await member(),
      managers: [address],
      clock: hurriedClock(5),
      apply: async (_set, count) => {
        if (count <= 30) throw new Error('disk full')
      },
    })
    await until(() => agent.applied.length === 1)
    await until(() => manager.openStreams() === 1)
    expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
    expect(warnings).toEqual([])
  })

  it('reports task statuses', async () => {
    const { address, member, manager } = await startManager()
    const credentials = await member()
    const agent = probeAgent({ credentials, managers: [address] })
    await agent.next('session')
    const done = {
      taskId: 'task1',
      state: 'failed',
      at: 1_700_000_000_123,
      message: 'exited',
      error: 'exit 3',
      exitCode: 3,
      pid: 7,
    } as const
    agent.report([done])
    await until(() => manager.statuses.length === 1)
    expect(manager.statuses).toEqual([{ ...done, nodeId: credentials.nodeId }])
  })

  it('a task status report that is in flight during a certificate renewal still arrives', async () => {
    const { address, member, manager, sessions } = await startManager({ periodMs: 500 })
    const credentials = await member()
    const agent = probeAgent({ credentials, managers: [address] })
    await agent.next('session')
    const renewed = async (): Promise<void> => {
      const from = agent.events.length
      manager.rotate(credentials.nodeId)
      await agent.next('renewed', from)
      const after = sessions.list()[0]!.lastHeartbeatAt
      // The next call is made over a connection with the new identity.
      await until(() => sessions.list()[0]!.lastHeartbeatAt > after)
    }
    const report = (taskId: string): void => {
      agent.report([{ taskId, state: 'running', at: 1_700_000_000_123, message: '', error: '', exitCode: 0, pid: 7 }])
    }
    await renewed()
    let answer: () => void = () => undefined
    manager.settings.holdStatuses = new Promise((resolve) => {
      answer = resolve
    })
    report('one')
    await until(() => manager.statuses.length === 1)
    await renewed()
    answer()
    report('two')
    await until(() => manager.statuses.length === 2)
    expect(agent.events.filter(({ type }) => type === 'disconnected')).toEqual([])
  })

  it('moves its streams to a new connection that uses the new certificate, soon after a renewal', async () => {
    const { address, member, manager, server } = await startManager()
    const credentials = await member()
    let ahead = 0
    const clock = { now: () => Date.now() + ahead, sleep: hurriedClock(20).sleep }
    const agent = probeAgent({ credentials, managers: [address], clock })
    await agent.next('session')
    const former = server.sessions().map(({ peer }) => peer?.serial)
    manager.rotate(credentials.nodeId)
    await agent.next('renewed')
    const from = agent.events.length
    ahead = 15_000
    await agent.next('session', from)
    await until(() => server.sessions().every(({ peer }) => !former.includes(peer?.serial)))
    expect(agent.events.filter(({ type }) => type === 'disconnected')).toEqual([])
  })

  it('saves the list of managers', async () => {
    const { address, member, manager } = await startManager()
    const agent = probeAgent({ credentials: await member(), managers: [address] })
    await agent.next('session')
    manager.managers.set([
      { nodeId: 'a', address, weight: 1 },
      { nodeId: 'b', address: '127.0.0.1:1', weight: 1 },
    ])
    await agent.next('managers')
    expect(agent.savedManagers).toEqual([[address, '127.0.0.1:1']])
  })

  it('retries a failed save of the list of managers within the same session', async () => {
    const { address, member, manager } = await startManager()
    let full = true
    const agent = probeAgent({
      credentials: await member(),
      managers: [address],
      clock: hurriedClock(20),
      saveManagers: async () => {
        if (full) throw new Error('stands for a full disk')
      },
    })
    await agent.next('session')
    const peer = { nodeId: 'a', address, weight: 1 }
    manager.managers.set([peer, { nodeId: 'b', address: '127.0.0.1:1', weight: 1 }])
    expect(await agent.next('save-failed')).toMatchObject({ what: 'managers', code: 'UNEXPECTED' })
    // Of two that could not be kept, only the later one is of interest.
    manager.managers.set([peer])
    await until(() => agent.events.filter(({ type }) => type === 'save-failed').length > 3)
    expect(agent.savedManagers).toEqual([])
    full = false
    await agent.next('managers')
    expect(agent.savedManagers).toEqual([[address]])
    expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
  })

  it('times out if a manager accepts the registration request but never answers', async () => {
    const { member, cluster } = await startManager()
    const silent = createSecureServer({
      ...serverContextOptions(identityOf(await cluster.issue({ role: 'manager' }))),
      ALPNProtocols: ['h2'],
    })
    const asked = new Promise<void>((resolve) => {
      silent.once('stream', () => {
        resolve()
      })
    })
    const address = `127.0.0.1:${await listening(silent)}`
    const deadlines: number[] = []
    const clock: Clock = {
      now: systemClock.now,
      sleep: async (ms, options) => {
        if (ms === CALL_TIMEOUT_MS) {
          deadlines.push(ms)
          await asked
        } else await systemClock.sleep(ms, options)
      },
    }
    const agent = probeAgent({ credentials: await member(), managers: [address], clock })
    expect(await agent.next('disconnected')).toMatchObject({ address, code: 'MANAGER_UNREACHABLE' })
    expect(deadlines).toHaveLength(1)
  })

  it('gives a manager the whole timeout again after a slow handshake', async () => {
    const { member, cluster } = await startManager()
    const silent = createSecureServer(serverContextOptions(identityOf(await cluster.issue({ role: 'manager' }))))
    const asked = once(silent, 'stream')
    const start = systemClock.now()
    let passedMs = 0
    silent.once('connection', () => {
      passedMs = 4000
    })
    const pauses: number[] = []
    const clock: Clock = {
      now: () => start + passedMs,
      sleep: async (ms, options) => {
        if (ms === CALL_TIMEOUT_MS || ms === 4000) {
          pauses.push(ms)
          await asked
        } else await systemClock.sleep(ms, options)
      },
    }
    const address = `127.0.0.1:${await listening(silent)}`
    const agent = probeAgent({ credentials: await member(), managers: [address], clock })
    expect(await agent.next('disconnected')).toMatchObject({ address, code: 'MANAGER_UNREACHABLE' })
    expect(pauses.slice(0, 2)).toEqual([CALL_TIMEOUT_MS, 4000])
  })

  it('registers again after the connection is lost', async () => {
    const { address, member, server, manager } = await startManager()
    const credentials = await member()
    const agent = probeAgent({ credentials, managers: [address] })
    await agent.next('session')
    manager.evicted.add(credentials.nodeId)
    server.recheck()
    manager.evicted.delete(credentials.nodeId)
    expect(await agent.next('disconnected')).toMatchObject({ address })
    await agent.next('session', agent.events.length)
    expect(manager.presences.map(({ presence }) => presence)).toEqual(['ready', 'disconnected', 'ready'])
  })

  it('disconnects and rejects with the abort reason when its abort signal fires', async () => {
    const { address, member, manager } = await startManager()
    const agent = probeAgent({ credentials: await member(), managers: [address] })
    await agent.next('session')
    agent.stop()
    await expect(agent.over).rejects.toThrow('stopped')
    await until(() => manager.presences.at(-1)?.presence === 'disconnected')
  })
})

describe('certificate renewal', () => {
  it('when the manager requests a renewal, the agent gets a new key and certificate, and the streams stay open', async () => {
    const { address, member, manager, server } = await startManager()
    const credentials = await member()
    manager.work.set([COMPLETE])
    const agent = probeAgent({ credentials, managers: [address] })
    const { sessionId } = await agent.next('session')
    await agent.next('assignments')
    manager.rotate(credentials.nodeId)
    const { credentials: renewed, reason } = await agent.next('renewed')
    expect(reason).toBe('asked')
    expect(renewed.nodeId).toBe(credentials.nodeId)
    expect(Buffer.from(renewed.privateKey).equals(Buffer.from(credentials.privateKey))).toBe(false)
    expect(agent.saved).toEqual([renewed])
    const [serial] = manager.nodes.get(credentials.nodeId)!.issuedSerials
    await until(() => server.sessions().some(({ peer }) => peer?.serial === serial))
    manager.work.set([COMPLETE, REMOVAL])
    await until(() => agent.applied.length === 2)
    expect(agent.events.filter(({ type }) => type === 'session')).toMatchObject([{ sessionId }])
    expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
  })

  it('the agent renews automatically when the certificate is due for renewal', async () => {
    const { address, member, manager } = await startManager()
    const now = Date.now()
    // Six of seven parts of its life are over, so that every draw between 50 and 80 % lies in the past.
    const credentials = await member({ now: now - 2000, lifetimeMs: 600_000, backdateMs: 3_600_000 })
    const agent = probeAgent({ credentials, managers: [address] })
    expect(await agent.next('renewed')).toMatchObject({ reason: 'due' })
    expect(manager.calls.renew).toBe(1)
    const scheduled = await agent.next(
      'renewal-scheduled',
      agent.events.findIndex(({ type }) => type === 'renewed'),
    )
    expect(scheduled.at).toBeGreaterThan(now + 3_600_000)
  })

  it('several renewal requests during the retry delay cause only one renewal', async () => {
    const hurried = hurriedClock(100)
    // It lets a node wait to which it refuses a renewal.
    const { address, member, manager } = await startManager({ periodMs: 10_000, clock: hurried })
    const credentials = await member()
    let goOn = (): void => undefined
    const gate = new Promise<void>((resolve) => {
      goOn = resolve
    })
    let waits = 0
    const start = systemClock.now()
    const clock: Clock = {
      now: () => start,
      sleep: async (ms, options) => {
        // Two renewals are a second apart. The clock stands still, so no random pause has the length of that one.
        if (ms === 1000) {
          waits += 1
          await gate
        } else await hurried.sleep(ms, options)
      },
    }
    const agent = probeAgent({ credentials, managers: [address], clock })
    await agent.next('session')
    manager.settings.renewalError = new SwarmError('MANAGER_REFUSED', 'not now')
    manager.rotate(credentials.nodeId)
    await agent.next('renewal-failed')
    manager.settings.renewalError = null
    manager.rotate(credentials.nodeId)
    await until(() => waits === 1)
    manager.rotate(credentials.nodeId)
    // What was said before has been heard then.
    const earlier = agent.events.length
    manager.managers.set([
      { nodeId: 'manager', address, weight: 2 },
      { nodeId: 'other', address: '127.0.0.1:1', weight: 1 },
    ])
    await agent.next('managers', earlier)
    goOn()
    await agent.next('renewed')
    // The agent has planned its next renewal, and has then heard another message. It has not begun a third one.
    const renewedAt = agent.events.findIndex(({ type }) => type === 'renewed')
    await agent.next('renewal-scheduled', renewedAt)
    const heard = agent.events.length
    manager.managers.set([{ nodeId: 'manager', address, weight: 3 }])
    await agent.next('managers', heard)
    expect(waits).toBe(1)
    expect(manager.calls.renew).toBe(2)
    expect(agent.events.filter(({ type }) => type === 'renewed')).toHaveLength(1)
  })

  it('the agent uses new credentials only after it has saved them', async () => {
    const { address, member, manager, server } = await startManager()
    const credentials = await member()
    const agent = probeAgent({
      credentials,
      managers: [address],
      saveCredentials: async () => {
        throw Object.assign(new Error('no space'), { code: 'KEY_FILE_WRITE_FAILED' })
      },
    })
    await agent.next('session')
    manager.rotate(credentials.nodeId)
    expect(await agent.next('renewal-failed')).toMatchObject({ code: 'KEY_FILE_WRITE_FAILED' })
    const [serial] = manager.nodes.get(credentials.nodeId)!.issuedSerials
    expect(server.sessions().some(({ peer }) => peer?.serial === serial)).toBe(false)
  })
})

describe('a failed save of a new certificate, when the old certificate is no longer valid', () => {
  const scene = async () => {
    const nobodies = new Set<string>()
    const running = await startManager({ isNobody: (serial) => nobodies.has(serial) })
    const credentials = await running.member()
    const kept: PendingKey[] = []
    /** From the first save on, the manager treats the node's old certificate as anonymous. */
    const fails = async (): Promise<void> => {
      nobodies.add(parseCertificateChain(credentials.certificateChain)[0]!.serial)
      throw Object.assign(new Error('no space'), { code: 'KEY_FILE_WRITE_FAILED' })
    }
    const options = {
      credentials,
      managers: [running.address] as const,
      clock: hurriedClock(20),
      saveRecoveryKey: async (key: PendingKey) => {
        kept.push(key)
      },
    }
    return { ...running, credentials, kept, fails, options }
  }

  it('the agent fetches the new certificate again with the same key', async () => {
    const { manager, credentials, kept, fails, options } = await scene()
    let saves = 0
    const agent = probeAgent({
      ...options,
      saveCredentials: async () => {
        saves += 1
        if (saves === 1) await fails()
      },
    })
    await agent.next('session')
    manager.rotate(credentials.nodeId)
    expect(await agent.next('renewal-failed')).toMatchObject({ code: 'KEY_FILE_WRITE_FAILED' })
    const { credentials: next } = await agent.next('renewed')
    expect(next.privateKey).toEqual(kept[0]!.privateKey)
    expect(kept).toHaveLength(1)
    expect(manager.nodes.get(credentials.nodeId)!.issuedSerials).toHaveLength(1)
  })

  it('a restarted agent fetches the new certificate at once, with the saved key', async () => {
    const { manager, credentials, kept, fails, options } = await scene()
    const first = probeAgent({ ...options, saveCredentials: fails })
    await first.next('session')
    manager.rotate(credentials.nodeId)
    await first.next('renewal-failed')
    first.stop()
    await first.over.catch(() => undefined)
    const agent = probeAgent({ ...options, recoveryKey: kept[0]! })
    expect(await agent.next('disconnected')).toMatchObject({ code: 'CALLER_ANONYMOUS' })
    const { credentials: next } = await agent.next('renewed')
    expect(next.privateKey).toEqual(kept[0]!.privateKey)
    await agent.next('session')
    expect(manager.nodes.get(credentials.nodeId)!.issuedSerials).toHaveLength(1)
  })
})

it.each(['CERTIFICATE_FAILED', 'CERTIFICATE_UNACCEPTABLE'] as const)(
  'after a renewal fails with %s, the next renewal uses a new key',
  async (code) => {
    const { address, member, manager, cluster } = await startManager()
    const credentials = await member()
    const kept: PendingKey[] = []
    const agent = probeAgent({
      credentials,
      managers: [address],
      clock: hurriedClock(20),
      saveRecoveryKey: async (key) => {
        kept.push(key)
      },
    })
    await agent.next('session')
    manager.settings.holdIssuance = true
    manager.rotate(credentials.nodeId)
    await until(() => manager.calls.renew === 1)
    const node = manager.nodes.get(credentials.nodeId)!
    node.certificate = (await cluster.issue()).certificateChain
    node.state.set(code === 'CERTIFICATE_FAILED' ? 'failed' : 'issued')
    expect(await agent.next('renewal-failed')).toMatchObject({ code })
    manager.settings.holdIssuance = false
    const { credentials: next } = await agent.next('renewed')
    expect(kept).toHaveLength(2)
    expect(next.privateKey).toEqual(kept[1]!.privateKey)
  },
)

describe('the trust bundle of an agent', () => {
  it("accepts a new bundle from the manager if the bundle still verifies the node's certificate", async () => {
    const { address, member, manager } = await startManager()
    const credentials = await member()
    const agent = probeAgent({ credentials, managers: [address] })
    await agent.next('session')
    const second = await testCluster({ commonName: 'swarm-ca-2' })
    const both = Buffer.concat([credentials.trustBundle, Buffer.from(second.root.pem)])
    manager.bundle.set(both)
    const { credentials: next } = await agent.next('trust-bundle')
    expect(Buffer.from(next.trustBundle).equals(both)).toBe(true)
    expect(agent.saved).toEqual([next])
    expect(next.certificateChain).toBe(credentials.certificateChain)
  })

  it('retries a failed save of a bundle within the same session', async () => {
    const { address, member, manager } = await startManager()
    const credentials = await member()
    let full = true
    const agent = probeAgent({
      credentials,
      managers: [address],
      clock: hurriedClock(20),
      saveCredentials: async () => {
        if (full) throw new SwarmError('MANAGER_REFUSED', 'stands for a full disk')
      },
    })
    await agent.next('session')
    const second = await testCluster({ commonName: 'swarm-ca-2' })
    const both = Buffer.concat([credentials.trustBundle, Buffer.from(second.root.pem)])
    manager.bundle.set(both)
    const failure = { type: 'save-failed', what: 'trust-bundle', code: 'MANAGER_REFUSED' }
    const first = await agent.next('save-failed')
    expect(first).toMatchObject(failure)
    const again = await agent.next('save-failed', agent.events.indexOf(first) + 1)
    expect(again).toMatchObject(failure)
    expect(agent.events.some(({ type }) => type === 'trust-bundle')).toBe(false)
    full = false
    const { credentials: next } = await agent.next('trust-bundle')
    expect(Buffer.from(next.trustBundle).equals(both)).toBe(true)
    expect(agent.saved).toEqual([next])
    expect(agent.events.some(({ type }) => type === 'disconnected')).toBe(false)
  })

  it('drops a root although the bundle cannot be saved, and saves it when the disk has room', async () => {
    const { address, member, manager } = await startManager()
    const { trustBundle, ...credentials } = await member()
    const leaked = await testCluster({ commonName: 'swarm-ca-2' })
    const both = Buffer.concat([trustBundle, Buffer.from(leaked.root.pem)])
    manager.bundle.set(both)
    let isFull = true
    const agent = probeAgent({
      credentials: { ...credentials, trustBundle: both },
      managers: [address],
      clock: hurriedClock(20),
      saveCredentials: async () => {
        if (isFull) throw new Error('stands for a full disk')
      },
    })
    const firstSession = await agent.next('session')
    manager.bundle.set(trustBundle)
    expect(await agent.next('save-failed')).toMatchObject({ what: 'trust-bundle' })
    const bundleEvents = () => agent.events.filter((event) => event.type === 'trust-bundle')
    expect(bundleEvents().map((event) => event.credentials.trustBundle)).toEqual([trustBundle])

    // The next session brings the same bundle again, which must not end the retries.
    await agent.next('session', agent.events.indexOf(firstSession) + 1)
    await agent.next('save-failed', agent.events.length)
    isFull = false
    await until(() => agent.saved.length > 0)
    expect(agent.saved.map((saved) => saved.trustBundle)).toEqual([trustBundle])
    expect(bundleEvents()).toHaveLength(1)
  })

  it('stops retrying the save of a new bundle after the manager has reverted to the previous bundle', async () => {
    const { address, member, manager } = await startManager()
    const credentials = await member()
    let tries = 0
    const [hurried, endedPauses] = [hurriedClock(20), new Set<number>()]
    const agent = probeAgent({
      credentials,
      managers: [address],
      clock: {
        ...hurried,
        sleep: async (ms, options) => await hurried.sleep(ms, options).then(() => void endedPauses.add(ms)),
      },
      saveCredentials: async () => {
        tries += 1
        throw new Error('stands for a full disk')
      },
    })
    await agent.next('session')
    const second = await testCluster({ commonName: 'swarm-ca-2' })
    manager.bundle.set(Buffer.concat([credentials.trustBundle, Buffer.from(second.root.pem)]))
    expect(await agent.next('save-failed')).toMatchObject({ code: 'UNEXPECTED' })
    manager.bundle.set(credentials.trustBundle)
    // What a manager says is taken in turn.
    manager.managers.set([{ nodeId: 'b', address: '127.0.0.1:1', weight: 1 }])
    await agent.next('managers')
    await turn()
    const before = tries
    // The pause before the next attempt ends, and then another message arrives.
    const { retryInMs } = agent.events.findLast((event) => event.type === 'save-failed')!
    await until(() => endedPauses.has(retryInMs))
    const heard = agent.events.length
    manager.managers.set([{ nodeId: 'c', address: '127.0.0.1:2', weight: 1 }])
    await agent.next('managers', heard)
    expect(tries).toBe(before)
  })

  it.each(['foreign', 'garbage'])('refuses a bundle from the manager that is %s', async (kind) => {
    const { address, member, manager } = await startManager()
    const agent = probeAgent({ credentials: await member(), managers: [address] })
    await agent.next('session')
    const foreign = await testCluster()
    manager.bundle.set(new TextEncoder().encode(kind === 'foreign' ? foreign.root.pem : 'no bundle'))
    expect(await agent.next('trust-bundle-refused')).toMatchObject({ code: 'TRUST_BUNDLE_UNRELATED' })
    expect(agent.saved).toEqual([])
  })

  it('refuses a manager of another cluster, even if both clusters have the same root', async () => {
    const { address, member, cluster } = await startManager()
    const credentials = await member()
    const agent = probeAgent({
      credentials: { ...credentials, clusterId: `${cluster.clusterId.slice(0, -1)}z` },
      managers: [address],
    })
    expect(await agent.next('disconnected')).toMatchObject({ code: 'MANAGER_UNTRUSTED' })
  })
})

describe('eviction', () => {
  it('an eviction closes the agent\'s streams at once, and the agent ends with the event "evicted"', async () => {
    const { address, member, manager, server } = await startManager({ periodMs: 60_000 })
    const credentials = await member()
    const agent = probeAgent({ credentials, managers: [address] })
    await agent.next('session')
    const before = performance.now()
    manager.evicted.add(credentials.nodeId)
    server.recheck()
    await agent.next('evicted')
    // A refused heartbeat would tell the agent only after a minute.
    expect(performance.now() - before).toBeLessThan(10_000)
    await agent.over
    expect(agent.events.at(-1)).toEqual({ type: 'evicted' })
  })

  it('an agent reports its own eviction only after a manager refuses the agent, and not when no manager is reachable', async () => {
    const { address, member, manager } = await startManager()
    const credentials = await member({ now: Date.now() - 2000, lifetimeMs: 1_000_000, backdateMs: 3_600_000 })
    manager.evicted.add(credentials.nodeId)
    const agent = probeAgent({ credentials, managers: ['127.0.0.1:1'] })
    await agent.next('disconnected')
    expect(agent.events.some(({ type }) => type === 'evicted')).toBe(false)
    const direct = probeAgent({ credentials, managers: [address] })
    await direct.over
    expect(direct.events.at(-1)).toEqual({ type: 'evicted' })
  })
})

it('an agent applies a secret before the task that uses the secret, even if the manager sends the task first', async () => {
  const { address, member, manager } = await startManager()
  manager.work.set([{ ...COMPLETE, changes: [...COMPLETE.changes].reverse() }])
  const agent = probeAgent({ credentials: await member(), managers: [address] })
  await agent.next('assignments')
  expect(agent.applied[0]?.changes.map(({ item }) => item.kind)).toEqual(['secret', 'task'])
})
