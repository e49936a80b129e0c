import { createSerialQueue } from '@leastwise/base'
import { nodeOf, parseCertificateChain } from '@leastwise/identity'
import { codeOf } from '../../../errors.ts'
import type { ManagerIdentity, ManagerKeys } from '../../keys/manager-keys.ts'
import type { Needs } from '../../ports/parts.ts'
import { fingerprintOf } from './fingerprint.ts'

/** What a change of this manager's keys is made of. */
export interface IdentityChange {
  /** A new key and certificate, durable and in use when it resolves. @param save - Instead of {@link ManagerKeys.saveIdentity}. */
  readonly renew: (save?: (identity: ManagerIdentity) => Promise<void>) => Promise<ManagerIdentity>
  /**
   * Ends the former ones because their keys have lain open: everybody is told. Never rejects.
   *
   * @returns null, or the code of what stood in the way.
   */
  readonly endFormer: () => Promise<string | null>
}

/** This manager's own key and certificate. */
export interface OwnIdentity {
  /** Changes them, or what the key file is under. One at a time: each begins with what the one before has left, and none brings back what another has replaced. */
  readonly change: <T>(task: (parts: IdentityChange) => Promise<T>) => Promise<T>
  /** @param key - `new` for one that nobody has signed for. */
  readonly renew: (key?: 'new') => Promise<ManagerIdentity>
  /**
   * Goes on where a crash left off: whether the log has no other certificate than the one in use, once that is so. If not, renew.
   *
   * @param exposed - Whether the keys of others have lain open.
   */
  readonly settle: (exposed: boolean) => Promise<boolean>
  /** Trusts another bundle. */
  readonly trust: (trustBundle: string) => Promise<void>
}

export interface OwnIdentityOptions extends Needs<'nodeId' | 'now' | 'store'> {
  readonly keys: Pick<ManagerKeys, 'identity' | 'saveIdentity'>
  /** Makes the next one and has it recorded. @param key - `new` where the present one must not stay. */
  readonly next: (key?: 'new') => Promise<ManagerIdentity>
  /** Puts it to use. */
  readonly adopt: (identity: ManagerIdentity) => void
}

/** Whoever has the former key can renew with it until it ends, and be faster. */
const MAX_TRIES = 3

export function createOwnIdentity({ nodeId, store, keys, next, adopt, now }: OwnIdentityOptions): OwnIdentity {
  const inTurn = createSerialQueue()

  /** @returns whether the certificate in use is the only one that counts. */
  const endOthers = async (exposed: boolean): Promise<boolean> => {
    const [leaf] = parseCertificateChain(keys.identity().certificateChain ?? '')
    if (leaf === undefined) return false
    const { serial, notAfter } = leaf
    const certificate = { serial, notAfter, fingerprint: fingerprintOf(leaf) }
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
    adopt(identity)
    return identity
  }
  const endFormer = async (): Promise<string | null> => {
    try {
      for (let tries = 1; !(await endOthers(true)); tries += 1) {
        if (tries === MAX_TRIES) return 'CSR_SUPERSEDED'
        await replace()
      }
      return null
    } catch (error) {
      return codeOf(error) ?? 'INTERNAL'
    }
  }
  return {
    change: async (task) =>
      await inTurn(async () => await task({ renew: async (save) => await replace('new', save), endFormer })),
    renew: async (key) =>
      await inTurn(async () => {
        const identity = await replace(key)
        await endOthers(false)
        return identity
      }),
    settle: async (exposed) => await inTurn(async () => await endOthers(exposed)),
    trust: async (trustBundle) => {
      await inTurn(async () => {
        const identity = { ...keys.identity(), trustBundle }
        await keys.saveIdentity(identity)
        adopt(identity)
      })
    },
  }
}
