import { type Clock, renewals, type Trigger } from '@leastwise/identity'
import { systemRandom } from '@leastwise/identity/node'
import { codeOf } from '../../../errors.ts'
import { validityOf } from '../../keys/identity-views.ts'
import type { ManagerParts } from '../../ports/parts.ts'

/** Renews this manager's own certificate in time, and whenever `wake` resolves. */
export async function keepRenewed(
  {
    nodeId,
    keys,
    identity,
    announce,
    clock,
    wake,
  }: Pick<ManagerParts, 'announce' | 'identity' | 'keys' | 'nodeId'> & { readonly clock: Clock } & Pick<
      Trigger,
      'wake'
    >,
  signal: AbortSignal,
): Promise<void> {
  const schedule = renewals(validityOf(keys.identity()), {
    renew: async () => validityOf(await identity.renew()),
    clock,
    jitter: () => new DataView(systemRandom.bytes(4).buffer).getUint32(0) / 2 ** 32,
    signal,
    onState: ({ nextRenewalAt, lastError }) => {
      if (lastError !== null)
        announce({ event: 'renewal-failed', code: codeOf(lastError) ?? 'INTERNAL', nextRenewalAt })
    },
    wake,
  })
  for await (const { notAfter } of schedule) announce({ event: 'renewed', nodeId, notAfter })
}
