import { IdentityError } from 'leastwise/identity'
import { systemClock } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createRenewer } from '../../../../../../blocks/mtls/src/key-file/renewer.ts'
import { manualClock } from '../../../../../../test/support/manual-clock.ts'
import { CALL_TIMEOUT_MS } from '../../../../../packages/swarm/src/node/client/manager-link.ts'
import type { Clock } from '../../../../../packages/swarm/src/ports.ts'
import { probeAgent } from '../../../../support/swarm-probe.ts'
import { startManager } from '../../../../support/swarm-server.ts'

const [MINUTE_MS, DAY_MS] = [60_000, 86_400_000]

describe('the pause after failed renewals', () => {
  it('a node that cannot write its key file tries again within a minute, also after many failures', async () => {
    const { address, member } = await startManager()
    const credentials = await member({ lifetimeMs: 90 * DAY_MS, now: Date.now() - 80 * DAY_MS })
    // Only a pause of 30 to 60 seconds passes. The renewal loop cuts a longer pause into sleeps of 45 seconds.
    const isShort = (ms: number): boolean => ms > MINUTE_MS / 2 && ms < MINUTE_MS && ms !== 45_000
    const clock: Clock = {
      now: systemClock.now,
      sleep: async (ms, options) => {
        if (isShort(ms) && ms % CALL_TIMEOUT_MS !== 0) await systemClock.sleep(1, options)
        else await systemClock.sleep(ms <= 1000 ? 1 : DAY_MS, options)
      },
    }
    let failures = 0
    const saveRecoveryKey = async (): Promise<void> => {
      if (failures === 12) return
      failures += 1
      throw new IdentityError('KEY_FILE_WRITE_FAILED', 'no space')
    }
    const agent = probeAgent({ credentials, managers: [address], clock, saveRecoveryKey })
    await agent.next('renewed')
    expect(agent.events.filter(({ type }) => type === 'renewal-failed')).toHaveLength(12)
  })

  it('a short pause ends in time, although the renewer reads the clock during it', async () => {
    const clock = manualClock()
    const expired = { notBefore: clock.now() - 2 * DAY_MS, notAfter: clock.now() - DAY_MS }
    const attempts: number[] = []
    const renewer = createRenewer<typeof expired>({
      current: () => expired,
      renew: async () => {
        attempts.push(clock.now())
        throw new Error('unreachable')
      },
      clock,
      jitter: () => 0.5,
      shortPauseMs: () => 55_000,
    })
    const control = new AbortController()
    onTestFinished(() => control.abort())
    renewer.run(control.signal).catch(() => undefined)
    await clock.advance(10 * MINUTE_MS)
    const pauses = attempts.slice(1).map((at, index) => at - attempts[index]!)
    expect(pauses.slice(0, 7)).toEqual([3750, 7500, 15_000, 30_000, 55_000, 55_000, 55_000])
  })
})
