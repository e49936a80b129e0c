import { copyArgument, joinSignals } from '@leastwise/base'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { HandleParts } from '../handle-parts.ts'
import type { KeyPin, SharedLog } from '../shared-log.ts'
import { admit, type RotationWork, rotate } from './cluster-keys.ts'
import { copyMember } from './member-key.ts'

/** Creates the methods that change the members and the data key of an open log. */
export function keyMethods(
  { view, closing, check, alone }: HandleParts,
  pin: () => KeyPin,
): Pick<SharedLog, 'membership' | 'rotateDek'> {
  let nextRotation: Promise<void> | null = null

  const work = (snapshot: RotationWork['snapshot'], without?: readonly string[]): RotationWork => ({
    snapshot,
    ...(without === undefined ? {} : { without }),
  })
  const rotateFor: SealedLog['rotateDek'] = async ({ snapshot, signal }) => {
    using joined = joinSignals(closing, signal)
    const ends = joined.signal
    await rotate(view, work(snapshot), ends)
  }

  return {
    membership: {
      get members() {
        return view.roster().members.map(({ id, publicKey }) => ({ id, publicKey: new Uint8Array(publicKey) }))
      },
      get pin() {
        return pin()
      },
      admit: async (given) => {
        check()
        const member = copyArgument(given)
        await alone(async () => {
          await admit(view, member, closing)
        })
      },
      become: async (given, { signal } = {}) => {
        check()
        signal?.throwIfAborted()
        using joined = joinSignals(closing, signal)
        const ends = joined.signal
        const member = copyMember(given)
        await alone(async () => {
          await view.become(member, ends)
        }).finally(() => member.key.secretKey.fill(0))
      },
      remove: async (given, { snapshot, signal }) => {
        check()
        const id = copyArgument(given)
        signal?.throwIfAborted()
        using joined = joinSignals(closing, signal)
        const ends = joined.signal
        await alone(async () => {
          await rotate(view, work(snapshot, typeof id === 'string' ? [id] : id), ends)
        })
      },
    },
    rotateDek: async (given) => {
      check()
      const options = copyArgument(given)
      // The one that is still waiting serves this caller as well; the one that runs may be past its snapshot.
      nextRotation ??= alone(async () => {
        nextRotation = null
        await rotateFor(options)
      })
      await nextRotation
    },
  }
}
