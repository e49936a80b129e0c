// Gives the open connections under a retired root time to finish, but only if that root's key has not leaked. The
// service's own chain shows which case it is: after an ordinary rotation, a new chain still leads back to that root.

import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { ServiceFiles } from './service-files.ts'
import { leadsBackTo } from './trusted-service-roots.ts'

// Limit: time for the open requests of `openService` after a rotation has ended their root.
// Allowed: `OLD_ROOT_GRACE_MS`; none after an exposed rotation. Beyond it: they are cut.
const OLD_ROOT_GRACE_MS = 30_000

type RootFiles = Pick<ServiceFiles, 'chain' | 'roots'>

interface RootGrace extends Disposable {
  /** Call it after each change of the files. */
  readonly follow: (formerFiles: RootFiles, files: RootFiles) => void
}

/** @param cutUntrusted - Cuts each peer that leads neither to a present root, nor to one of these retired roots. */
export function trackRootGrace(cutUntrusted: (sparedRoots: readonly Certificate[]) => void): RootGrace {
  /** Each spared root has its own timer, so that a later change of the files does not prolong its time. */
  const timers = new Map<Certificate, NodeJS.Timeout>()
  const cut = (): void => cutUntrusted([...timers.keys()])
  const forget = (root: Certificate): void => {
    clearTimeout(timers.get(root))
    timers.delete(root)
  }
  const spare = (root: Certificate): void => {
    const endGrace = (): void => {
      forget(root)
      cut()
    }
    timers.set(root, setTimeout(endGrace, OLD_ROOT_GRACE_MS).unref())
  }

  return {
    follow: (formerFiles, { chain, roots }) => {
      const droppedRoots = formerFiles.roots.filter((root) => !roots.some(({ pem }) => pem === root.pem))
      // A chain from the time of the rotation leads back to the old root in both cases, so it proves nothing.
      const hasNewChain = chain[0]?.pem !== formerFiles.chain[0]?.pem
      if (hasNewChain) for (const root of droppedRoots) spare(root)

      const leakedRoots = [...timers.keys()].filter((root) => !leadsBackTo(chain, root))
      for (const root of leakedRoots) forget(root)
      if (droppedRoots.length > 0 || leakedRoots.length > 0) cut()
    },
    [Symbol.dispose]: () => {
      for (const root of timers.keys()) forget(root)
    },
  }
}
