import { join } from 'node:path'
import { errorCodeOf } from '@leastwise/contract'
import type { NodeTrust, SignedPolicy } from '@leastwise/peer/node-trust'
import { listSignedManagers, TrustError, type TrustMemory } from '@leastwise/trust'
import { openReaderKey, type ReaderKey, systemTrust } from '@leastwise/trust/node'
import type { OpenSealedGrants } from '../secrets/granted/granted-values.ts'
import type { NodeSettings } from '../settings/node-settings.ts'
import type { AdmittedLaunch } from '../tasks/deliver-and-start.ts'
import { createReaderKeys, type ReaderKeys } from './reader-keys.ts'
import { createSealedGrants } from './sealed-grants.ts'
import { createSealedLauncher } from './sealed-launch.ts'
import { createValueVerifier } from './value-verifier.ts'

/** What a node does with its reader key. A node without such a key loads no module of this folder. */
export interface NodeReader extends Pick<ReaderKey, 'root' | 'zone'> {
  /**
   * Opens the signed policy with the key's root and zone, and checks that the operators list the key.
   *
   * @param memory - Replaces the file `trust.json` in `home`.
   * @throws TrustError `READER_KEY_INVALID`
   */
  readonly openPolicy: (
    home: string,
    memory: TrustMemory | undefined,
    open: (trust: NodeTrust) => Promise<SignedPolicy | null>,
  ) => Promise<SignedPolicy>
  /**
   * @param zone - The zone in the node's certificate.
   * @throws TrustError `READER_KEY_INVALID` if the key is for another zone.
   */
  readonly createLauncher: (policy: SignedPolicy, zone: string | undefined) => AdmittedLaunch
  readonly openGrants: (policy: SignedPolicy) => OpenSealedGrants
}

const invalidKeyError = (message: string, cause?: unknown): TrustError =>
  new TrustError('READER_KEY_INVALID', message, { cause })

/** @throws TrustError `READER_KEY_INVALID` */
export async function openNodeReader(readerKey: string | Uint8Array, settings: NodeSettings): Promise<NodeReader> {
  const key = await openReaderKey(readerKey)
  // This stays true after a revocation, because the program may have kept a copy of the value.
  // A process that takes over the session may have got a value from the process before it.
  let hasOpenedGrant = settings.multiProcess === true
  let keys: ReaderKeys | undefined
  const keysFor = (policy: SignedPolicy): ReaderKeys => (keys ??= createReaderKeys(key, policy))
  const checkZone = (zone: string = key.zone): void => {
    if (zone !== key.zone)
      throw invalidKeyError(
        `the reader key is for the zone ${key.zone}, and this node is in ${zone}; give it the key of its zone`,
      )
  }
  return {
    zone: key.zone,
    root: key.root,
    openPolicy: async (home, memory, open) => {
      const trust = settings.trust?.(home) ?? {
        ...systemTrust({ file: join(home, 'trust.json') }),
        ...(memory === undefined ? {} : { memory }),
        ...(settings.clock === undefined ? {} : { now: settings.clock.now }),
        root: key.root,
      }
      checkZone(trust.zone)
      const policy = await open({ ...trust, zone: key.zone }).catch((error: unknown) => {
        if (trust.root !== key.root || errorCodeOf(error) !== 'METADATA_UNSIGNED') throw error
        throw invalidKeyError(
          'the source of the signed metadata lacks the root that the reader key names; use a key of these operators, send the metadata with trust renew, or give the managers --trust-public',
          error,
        )
      })
      const repository = policy?.repository() ?? null
      if (policy === null || repository === null)
        throw invalidKeyError(`the reader key cannot be checked without signed metadata${policy?.failure() ?? ''}`)
      // A running process that takes over the session keeps its node. Its key is still checked for each value.
      if (typeof settings.knownNodeId !== 'string') key.check(repository)
      const tellOtherProcesses = (): void => {
        const newest = policy.repository()
        settings.observer?.onSignedManagers({ keys: listSignedManagers(newest), expires: newest?.expires ?? 0 })
      }
      policy.follow(tellOtherProcesses)
      tellOtherProcesses()
      return policy
    },
    createLauncher: (policy, zone) => {
      checkZone(zone)
      return createSealedLauncher(createValueVerifier(keysFor(policy), policy), () => hasOpenedGrant)
    },
    openGrants: (policy) => (parts) => {
      const all = keysFor(policy)
      const grants = createSealedGrants(createValueVerifier(all, policy), settings.unsealedSecrets ?? [], {
        ...parts,
        onOpened: () => {
          hasOpenedGrant = true
        },
      })
      return {
        ...grants,
        addReaderKey: async (other, of) => {
          const { trustSource: place, signal } = of
          if (place !== undefined && place !== settings.trustSource && settings.openTrustSource !== undefined)
            await policy.addSource({ place, source: settings.openTrustSource(place, signal), signal })
          await all.addReaderKey(other, of)
          // The other key may open the values that the node has refused so far.
          if (!all.isOwnListed()) await grants.refresh()
        },
      }
    },
  }
}
