// Renews a worker whose certificate is valid or expired. The server refuses in each way that makes the worker try
// another request, or answers for another node. The CA changes the worker's role, evicts it, or rotates the root.

import { parseCsr } from '@leastwise/identity'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { returnClaimOf } from '../../../../packages/identity/src/node/blocks/return-request.ts'
import { newGrant } from '../../../identity/blocks/support.ts'
import { sleepForEver } from '../../../model/increments/stepped-worker.ts'
import { testStore } from '../../../support/test-store.ts'
import { until } from '../../../support/until.ts'
import { describeError, type Scenario, type Stage, settle } from './scenario.ts'

const STEPS = 14
const HOUR_MS = 3_600_000
const ANSWERS = ['NODE_UNKNOWN', 'NODE_EVICTED', 'MANAGER_UNREACHABLE', 'RECOVERY_TOO_LATE', 'OTHER', 'another node']

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace } = stage
  let time = Date.UTC(2026, 0, 1)
  const shared = { unlockKey: generateUnlockKey(), clock: { now: () => time, sleep: sleepForEver } }
  await using ca = await release.openCa({ ...shared, store: testStore().store, lifetimeMs: 4 * HOUR_MS })
  const records = testStore().store
  let isStoreDown = false
  const append: typeof records.append = async (...given) => {
    if (isStoreDown) throw new Error('the store is down')
    return await records.append(...given)
  }
  const grant = newGrant()

  /** The answers to the next requests. After them, the CA answers. */
  let plannedAnswers: string[] = []
  const renew = async (csr: string): Promise<string> => {
    const isReturn = returnClaimOf(parseCsr(csr)) !== null
    const answer = plannedAnswers.shift()
    trace.note(isReturn ? 'a request by key links' : 'a request by certificate', 'gets', answer ?? 'to the CA')
    if (answer === 'another node') return await ca.sign(csr, newGrant())
    if (answer !== undefined) throw Object.assign(new Error('the server refuses'), { code: answer })
    return await ca.renew(csr, async () => ({ ...grant, role: (await ca.node(grant.nodeId))?.role ?? 'worker' }))
  }
  await using identity = await release.openIdentity({
    ...shared,
    store: { ...records, append, pollMs: 60_000 },
    trustBundle: ca.trustBundle,
    join: async (csr) => await ca.sign(csr, grant),
    renew,
    onEvent: ({ event }) => trace.note('event', event),
    onRenewed: (certificate) => trace.note('onRenewed', trace.nameOf(certificate)),
    onRenewalFailed: (error) => trace.note('onRenewalFailed', describeError(error)),
  })

  for (let step = 0; step < STEPS; step += 1) {
    time += dice.oneIn(8) ? 5 * HOUR_MS : 60_000
    plannedAnswers = Array.from({ length: dice.below(3) }, () => dice.pick(ANSWERS))
    if (dice.oneIn(3)) plannedAnswers.unshift('NODE_UNKNOWN')
    isStoreDown = dice.oneIn(8)
    await trace.call('renewNow', identity.renewNow)
    await settle()
    isStoreDown = false
    trace.note(trace.nameOf(identity.certificate), identity.role, 'is evicted:', identity.isEvicted)
  }

  // Each of these changes starts a renewal in the background, or ends the node.
  plannedAnswers = []
  await trace.call('renewNow', identity.renewNow)
  const change = dice.pick(['role', 'root', 'eviction'] as const)
  if (change === 'role') await ca.setRole(grant.nodeId, 'manager')
  else if (change === 'root') await ca.rotateRoot()
  else await ca.evict(grant.nodeId)
  const { certificate } = identity
  await identity.updateEvictions(await ca.evictions())
  await until('the renewal', () => identity.isEvicted === true || identity.certificate !== certificate)
  await settle()
  trace.note('after the new', change, identity.role, 'is evicted:', identity.isEvicted)
  trace.nameLongIds()
}

export const RENEWALS: Scenario = {
  play,
  seeds: 12,
  cases: [
    'a request by key links gets to the CA',
    'renewNow throws NODE_UNKNOWN',
    'renewNow throws MANAGER_UNREACHABLE',
    'renewNow throws IDENTITY_EXPIRED',
    'ISSUED_SUBJECT_MISMATCH',
    'STORE_FAILED',
    'after the new role manager',
    'after the new root',
    'is evicted: true',
  ],
}
