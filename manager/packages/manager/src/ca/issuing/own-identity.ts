import { createSerialQueue } from '@leastwise/base'
import { errorCodeOf } from '@leastwise/contract'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ManagerIdentity, ManagerKeys } from '../../keys/manager-keys.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ManagerIdentityUpdater } from '../../ports/own-identity.ts'
import { certificateFingerprint } from './fingerprint.ts'

export interface ManagerIdentityUpdaterOptions extends Pick<ManagerComponents, 'nodeId' | 'now' | 'store'> {
  readonly keys: Pick<ManagerKeys, 'identity' | 'saveIdentity' | 'shared'>
  /**
   * Creates this manager's next identity (key and certificate), and records the certificate in the log.
   *
   * @param key - `new` if the current key must be replaced.
   */
  readonly next: (key?: 'new') => Promise<ManagerIdentity>
  /** Starts using an identity. */
  readonly adopt: (identity: ManagerIdentity) => void
}

/**
 * The maximum number of attempts to renew this manager's certificate after its key was exposed. Until the former
 * certificate is revoked, an attacker with the former key can also request a renewal. If the attacker's renewal comes
 * first, this manager must try again.
 */
const MAX_RENEWAL_ATTEMPTS = 3

export function createManagerIdentityUpdater({
  nodeId,
  store,
  keys,
  next,
  adopt,
  now,
}: ManagerIdentityUpdaterOptions): ManagerIdentityUpdater {
  const inTurn = createSerialQueue()
  const { shared } = keys
  const alone = async <T>(task: () => Promise<T>): Promise<T> =>
    await inTurn(async () => await (shared === undefined ? task() : shared.exclusively(task)))
  let replaced = new AbortController()
  shared?.onChange((isOwn) => {
    adopt(keys.identity())
    if (isOwn) return
    replaced.abort()
    replaced = new AbortController()
  })

  /**
   * Makes the cluster stop accepting this manager's other certificates.
   *
   * @returns whether the cluster now accepts only this manager's current certificate.
   */
  const endOthers = async (exposed: boolean): Promise<boolean> => {
    const [leaf] = parseCertificateChain(keys.identity().certificateChain ?? '')
    if (leaf === undefined) return false
    const { serial, notAfter } = leaf
    const certificate = { serial, notAfter, fingerprint: certificateFingerprint(leaf) }
    const { membership } = await store.commit((state) => {
      const self = nodeOf(state.membership, nodeId)?.nodeId
      if (self === undefined) return []
      const command = { type: 'use-certificate', nodeId: self, certificate, exposed } as const
      return [{ part: 'membership', command, now: now() }]
    })
    const { accepted = [] } = nodeOf(membership, nodeId) ?? {}
    return accepted.length === 1 && accepted[0]?.serial === serial
  }
  const replace = async (key?: 'new', save = keys.saveIdentity): Promise<ManagerIdentity> => {
    const identity = await next(key)
    await save(identity)
    if (shared === undefined) adopt(identity)
    return identity
  }
  const endFormer = async (): Promise<string | null> => {
    try {
      for (let tries = 1; !(await endOthers(true)); tries += 1) {
        if (tries === MAX_RENEWAL_ATTEMPTS) return 'CSR_SUPERSEDED'
        await replace()
      }
      return null
    } catch (error) {
      return errorCodeOf(error) ?? 'INTERNAL'
    }
  }
  return {
    change: async (task) =>
      await alone(async () => await task({ renew: async (save) => await replace('new', save), endFormer })),
    renew: async (key) => {
      const before = shared === undefined ? null : keys.identity().certificateChain
      return await alone(async () => {
        // All replicas decide to renew at the same time. The first replica renews the shared certificate, and the
        // others skip their renewal.
        if (before !== null && key === undefined && keys.identity().certificateChain !== before) return keys.identity()
        const identity = await replace(key)
        await endOthers(false)
        return identity
      })
    },
    ...(shared === undefined ? {} : { replacedElsewhere: () => replaced.signal }),
    settle: async (exposed) => await inTurn(async () => await endOthers(exposed)),
    trust: async (trustBundle) => {
      await inTurn(async () => {
        const identity = { ...keys.identity(), trustBundle }
        await keys.saveIdentity(identity)
        adopt(shared === undefined ? identity : keys.identity())
      })
    },
  }
}
