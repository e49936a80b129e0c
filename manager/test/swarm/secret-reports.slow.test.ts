import { create } from '@bufbuild/protobuf'
import type { SecretReport, SecretReportsPort } from 'leastwise/swarm'
import { openManagerLink } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { createSecretReportQueue } from '../../packages/swarm/src/client/secret-report-queue.ts'
import { ReportRequestSchema } from '../../packages/swarm/src/gen/leastwise/v1/secret_reports_pb.ts'
import { decodeSecretReports, encodeSecretReport } from '../../packages/swarm/src/wire/secret-report.ts'
import { hurriedClock } from '../support/hurried-clock.ts'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

const PATIENT = { timeout: 20_000 }

const reportOf = (version: number, state: SecretReport['state'] = 'held'): SecretReport => ({
  ...{ taskId: 'task', secretId: 'secret', version, state, at: 1_700_000_000_123, reason: '' },
})
const many = (count: number): readonly SecretReport[] => Array.from({ length: count }, (_none, at) => reportOf(at + 1))

/** A manager that notes what it is told. */
function noting(fail: () => boolean = () => false) {
  const taken: (SecretReport & { readonly nodeId: string })[] = []
  const secretReports: SecretReportsPort = async (nodeId, reports) => {
    await Promise.resolve()
    if (fail()) throw new Error('the log is away')
    taken.push(...reports.map((report) => ({ ...report, nodeId })))
  }
  return { taken, secretReports }
}

describe("a node's reports about secret delivery", () => {
  it('all reports arrive in order, including reports whose first attempt failed', async () => {
    let failures = 2
    const { taken, secretReports } = noting(() => (failures -= 1) >= 0)
    const { address, member } = await startManager({ secretReports })
    const credentials = await member()
    const queue = createSecretReportQueue()
    queue.add(many(2500))
    const agent = probeAgent({ credentials, managers: [address], secretReports: queue, clock: hurriedClock(20) })
    await agent.next('session')
    const last: SecretReport = { ...reportOf(2501, 'refused'), reason: 'SECRET_OLDER' }
    queue.add([last])
    await expect.poll(() => taken.length, PATIENT).toBe(2501)
    expect(taken).toEqual([...many(2500), last].map((report) => ({ ...report, nodeId: credentials.nodeId })))
    expect(agent.events.map(({ type }) => type)).not.toContain('disconnected')
  })

  it('if the current manager does not support the reports, the node keeps the reports for another manager', async () => {
    const { taken, secretReports } = noting()
    const old = await startManager()
    const queue = createSecretReportQueue()
    queue.add([reportOf(1)])
    const agent = probeAgent({ credentials: await old.member(), managers: [old.address], secretReports: queue })
    await agent.next('assignments')
    agent.report([{ taskId: 't', state: 'running', at: 1, message: '', error: '', exitCode: null, pid: 1 }])
    await expect.poll(() => old.manager.statuses.length, PATIENT).toBe(1)
    agent.stop()
    await agent.over.catch(() => undefined)
    expect(agent.events.map(({ type }) => type)).not.toContain('disconnected')

    const next = await startManager({ secretReports })
    probeAgent({ credentials: await next.member(), managers: [next.address], secretReports: queue })
    await expect.poll(() => taken.map(({ version }) => version), PATIENT).toEqual([1])
  })

  it('the oldest report is dropped when the queue is full', async () => {
    const queue = createSecretReportQueue()
    for (const report of many(10_001)) queue.add([report])
    const batch = await queue.take({ signal: AbortSignal.timeout(1000) })
    expect([batch.length, batch[0]?.version]).toEqual([1000, 2])
  })

  it('the manager refuses reports from anonymous clients', async () => {
    const { taken, secretReports } = noting()
    const { address, cluster } = await startManager({ secretReports })
    using link = openManagerLink(address, { kind: 'bundle', trustBundle: new TextEncoder().encode(cluster.root.pem) })
    const told = link.secretReports.report({ reports: [encodeSecretReport(reportOf(1))] })
    await expect(told).rejects.toMatchObject({ message: expect.stringContaining('no client certificates') as string })
    expect(taken).toEqual([])
  })
})

describe('secret reports in the call for a task status', () => {
  async function endTask(secretReports?: SecretReportsPort) {
    const started = await startManager(secretReports === undefined ? {} : { secretReports })
    const queue = createSecretReportQueue()
    const agent = probeAgent({ credentials: await started.member(), managers: [started.address], secretReports: queue })
    await agent.next('assignments')
    queue.add(many(3))
    agent.report([{ taskId: 'task', state: 'complete', at: 1, message: '', error: '', exitCode: 0, pid: 1 }])
    return { agent, queue, statuses: started.manager.statuses }
  }

  it('the manager gets simultaneous reports and statuses in one call, and gets each report once', async () => {
    const calls: { readonly versions: number[]; readonly statuses: number }[] = []
    const { queue, statuses } = await endTask(async (_nodeId, reports) => {
      // The manager starts two calls of one node in two turns of the event loop.
      await new Promise(process.nextTick)
      calls.push({ versions: reports.map(({ version }) => version), statuses: statuses.length })
    })
    await expect.poll(() => calls.length, PATIENT).toBe(1)
    queue.add([reportOf(4)])
    await expect.poll(() => calls.length, PATIENT).toBe(2)
    expect(calls).toEqual([
      { versions: [1, 2, 3], statuses: 1 },
      { versions: [4], statuses: 1 },
    ])
  })

  it('if the manager cannot store the reports, it keeps the status and the session, and the node sends the reports again', async () => {
    let failures = 1
    const { taken, secretReports } = noting(() => (failures -= 1) >= 0)
    const { agent, statuses } = await endTask(secretReports)
    await expect.poll(() => taken.map(({ version }) => version), PATIENT).toEqual([1, 2, 3])
    expect(statuses).toHaveLength(1)
    expect(agent.events.map(({ type }) => type)).not.toContain('disconnected')
  })

  it('the node keeps the reports in its queue if the manager ignores them', async () => {
    const { queue, statuses } = await endTask()
    await expect.poll(() => statuses.length, PATIENT).toBe(1)
    expect(await queue.take({ signal: AbortSignal.timeout(PATIENT.timeout) })).toEqual(many(3))
  })
})

describe('decoding secret reports', () => {
  it('skips only the unreadable reports', () => {
    const good = reportOf(7, 'taken')
    const wires = [good, good, good, good, good].map(encodeSecretReport)
    Object.assign(wires[0]!, { state: 99 })
    Object.assign(wires[1]!, { version: 0n })
    Object.assign(wires[2]!, { taskId: '../task' })
    Object.assign(wires[3]!, { version: 2n ** 60n })
    expect(decodeSecretReports(create(ReportRequestSchema, { reports: wires }))).toEqual([good])
  })

  it('refuses a request with more than 1,000 reports', () => {
    const request = create(ReportRequestSchema, { reports: many(1001).map(encodeSecretReport) })
    expect(() => decodeSecretReports(request)).toThrow(expect.objectContaining({ code: 'REQUEST_MALFORMED' }) as Error)
  })
})
