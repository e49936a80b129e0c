import { createManualClock, memoryStore, openCa } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import {
  createLostReports,
  watchLostEvictions,
} from '../../../../../blocks/machine/src/identity/evictions/lost-evictions.ts'
import { until } from '../../../../support/until.ts'
import { copyOf, restoreWarnings } from '../../../machine/return-support.ts'
import { closedAtEnd, newCsr, newGrant, testMachine, wrong } from '../../../machine/support.ts'
import { call, openServer } from '../../../protocol/support.ts'

const idOf = (number: number): string => String(number).padStart(25, '0')
const evicted = (number: number, until = 1000): never =>
  wrong({ kind: 'node', nodeId: idOf(number), at: number, until })

describe('evictions that a restored CA has lost', () => {
  it('are named by a worker and by the server, and the saved evictedNodes bring them back', async () => {
    const [before, clock, warnings] = [await openServer(), createManualClock(), restoreWarnings()]
    const [stolen, backup] = [await testMachine(before.ca), await copyOf(before.store, 'ca')]
    await before.ca.evict(stolen.nodeId)
    const saved = await before.ca.evictedNodes()
    // The backup lacks the worker too, so it renews before its report counts.
    const after = await openServer({ store: backup })
    const worker = await before.join({ clock, url: [before.url, after.url] })
    await worker.updateEvictions(await before.ca.evictions())
    before.server.close().closeAllConnections()

    const naming = (): string[] => warnings().filter((message) => message.includes(`eviction of ${stolen.nodeId}`))
    await until('both warnings', async () => {
      await clock.advance(1000)
      return naming().length === 2
    })
    expect(naming()).toEqual([
      expect.stringMatching(/^the CA no longer lists .*repeat ca.evict before you put any secret$/),
      expect.stringMatching(new RegExp(`^the node ${worker.nodeId} reports .*repeat ca.evict before you put`)),
    ])
    expect(await after.ca.node(worker.nodeId)).toMatchObject({ expiresAt: worker.expiresAt })
    const renew = async () =>
      await call(
        after.url,
        'renew',
        { ...stolen.clientOptions(), headers: { connection: 'close' } },
        { csr: await newCsr() },
      )
    expect(await renew()).toHaveProperty('certificate')
    for (const { nodeId } of saved) await after.ca.evict(nodeId)
    expect(await renew()).toEqual({ code: 'PEER_EVICTED' })
  })

  it('are the 256 newest ones that a whole list lacks, and no expired or continued ones', () => {
    const [lost, warnings] = [watchLostEvictions(), restoreWarnings()]
    lost.take([...Array.from({ length: 300 }, (_, at) => evicted(at)), evicted(400, 10)], true, 0)
    lost.take([evicted(300), wrong({ kind: 'certificate', at: 500, until: 1000 })], false, 0)
    expect([lost.ids(), warnings()]).toEqual([[], []])
    lost.take([evicted(299)], true, 10)
    expect(lost.ids()).toEqual([300, ...Array.from({ length: 253 }, (_, at) => 298 - at)].map(idOf))
    lost.take([evicted(299)], true, 10)
    lost.take([evicted(300)], false, 10)
    expect([lost.ids()[0], warnings().length]).toEqual([idOf(298), 1])
  })

  it('cause one warning of the server for each id and each reporter, and none for other values', () => {
    const [report, warnings] = [createLostReports((nodeId) => nodeId === idOf(0)), restoreWarnings()]
    for (const lost of [undefined, idOf(1), [], [idOf(0), 7, `${idOf(1)}\n`, 'text', [idOf(1)]]]) report('first', lost)
    expect(warnings()).toEqual([])
    report('first', [idOf(1), idOf(1)])
    report('first', [idOf(2)])
    report('second', [idOf(1)])
    report(
      'second',
      Array.from({ length: 400 }, (_, at) => idOf(at + 1)),
    )
    expect(warnings().map((message) => message.match(/\d{25}/g)?.length)).toEqual([1, 255])
  })
})

describe('ca.evictedNodes', () => {
  it('returns each evicted node once, the oldest first, also for an unknown id and from another process', async () => {
    const [store, clock] = [memoryStore(), createManualClock()]
    const [ca, other] = [closedAtEnd(await openCa({ store, clock })), closedAtEnd(await openCa({ store, clock }))]
    const [known, promoted, unknown] = [newGrant(), newGrant(), newGrant()]
    for (const grant of [known, promoted]) await ca.sign(await newCsr(), grant)
    await ca.setRole(promoted.nodeId, 'manager')
    expect(await ca.evictedNodes()).toEqual([])
    const start = clock.now()
    for (const { nodeId } of [unknown, known, unknown]) {
      await ca.evict(nodeId)
      await clock.advance(60_000)
    }
    const nodes = await other.evictedNodes()
    expect(nodes.map(({ nodeId }) => nodeId)).toEqual([unknown.nodeId, known.nodeId])
    expect(nodes.map(({ evictedAt }) => Math.round((evictedAt - start) / 60_000) + 0)).toEqual([0, 1])
    await ca.close()
    await expect(ca.evictedNodes()).rejects.toThrowCode('ALREADY_CLOSED')
  })
})
