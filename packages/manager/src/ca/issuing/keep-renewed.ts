import { joinSignals } from '@leastwise/base'
import { errorCodeOf, type SteadyClock } from '@leastwise/contract'
import { renewals, type Trigger } from '@leastwise/identity'
import { systemRandom } from '@leastwise/identity/node'
import { certificateValidityOf } from '../../keys/identity-views.ts'
import type { ManagerComponents } from '../../ports/components.ts'

interface CertificateRenewalDependencies
  extends Pick<ManagerComponents, 'announce' | 'identity' | 'keys' | 'nodeId'>,
    Pick<Trigger, 'wake'> {
  readonly clock: SteadyClock
}

/** Timers stand still while a machine is suspended. So the clock is read this often, unless it is steady. */
const CLOCK_CHECK_MS = 15_000

/** Renews this manager's own certificate before it expires, and whenever `wake` resolves. */
export async function keepManagerCertificateRenewed(
  parts: CertificateRenewalDependencies,
  signal: AbortSignal,
): Promise<void> {
  // The schedule starts again whenever another replica has renewed the certificate.
  for (;;) {
    const replaced = parts.identity.replacedElsewhere?.()
    const isReplaced = (): boolean => replaced?.aborted === true && !signal.aborted
    try {
      using until = joinSignals(signal, replaced)
      await renewOnSchedule(parts, until.signal)
    } catch (error) {
      if (!isReplaced()) throw error
    }
    if (!isReplaced()) return
  }
}

async function renewOnSchedule(
  { nodeId, keys, identity, announce, clock, wake }: CertificateRenewalDependencies,
  signal: AbortSignal,
): Promise<void> {
  const schedule = renewals(certificateValidityOf(keys.identity()), {
    renew: async () => certificateValidityOf(await identity.renew()),
    clock,
    jitter: () => new DataView(systemRandom.bytes(4).buffer).getUint32(0) / 2 ** 32,
    signal,
    onState: ({ nextRenewalAt, lastError }) => {
      if (lastError !== null)
        announce({ event: 'renewal-failed', code: errorCodeOf(lastError) ?? 'INTERNAL', nextRenewalAt })
    },
    wake,
    ...(clock.isSteady === true ? {} : { maxSleepMs: CLOCK_CHECK_MS }),
  })
  for await (const { notAfter } of schedule) announce({ event: 'renewed', nodeId, notAfter })
}
