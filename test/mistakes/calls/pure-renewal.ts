import { createSchedule, dueRenewals } from 'leastwise/identity/parts'
import { entry, pure } from '../support/catalogue.ts'
import { HOUR_MS, now, signal, worker } from '../support/cluster.ts'

const clock = { now: () => now, sleep: async () => undefined }

pure('the time of a renewal', async ({ identity, watch, fails }) => {
  identity.renewalDelay(worker.leaf, now, 0.5)
  identity.retryDelay({ failures: 1, remainingMs: HOUR_MS, unit: 0.5 })
  const skew = identity.measureSkew({ askedAt: now, answeredAt: now, ...identity.issuerClock(worker.leaf) })!
  identity.certainSkewMs(skew)
  identity.isSkewed(skew)
  const schedule = identity.createSchedule({ capacity: 4 })
  for (const id of [1, 2, 3]) schedule.add(id, now + id - 2)
  await identity.dueRenewals(schedule, { clock, signal, batchSize: 1 }).next()
  // The iterator checks its options at its first step.
  const firstStep = async (limits: object) =>
    await dueRenewals(createSchedule(), { clock, signal: AbortSignal.abort(), ...limits }).next()
  await fails(async () => await watch(firstStep, 'dueRenewals.next')({ batchSize: 1, spacingMs: 1 }))
  return [schedule.instantOf(3), schedule.cancel(3), schedule.nextAt(), schedule.size(), schedule.take(now, 1)]
})

entry(
  'the loop of renewals',
  async ({ identity, together, runsAs }) => {
    const trigger = identity.createTrigger()
    trigger.request()
    await trigger.wake({ signal })
    await together(async (user) => {
      const renew = async () => {
        runsAs(user)
        return worker.leaf
      }
      const loop = identity.renewals(worker.leaf, {
        renew,
        clock,
        signal,
        jitter: () => 0.5,
        issuerClock: identity.issuerClock,
        onState: () => runsAs(user),
      })
      await loop.next()
      await loop.next()
      await loop.return()
    })
  },
  { listeners: { 'renewals 1.onState': 'passedOn' } },
)
