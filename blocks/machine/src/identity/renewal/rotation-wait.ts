// Lets the opening of an identity wait for its part in a root rotation. A short command would otherwise end before the
// background jobs have confirmed the new root, and the rotation would wait until that node's certificate expires.

export interface RotationWait {
  /** Notes the new root that a fetched list announces. Null is no rotation. */
  readonly announce: (root: string | null) => void
  /** Notes that this node has confirmed a new root, or that a step towards that has failed. */
  readonly settle: (root: string | null) => void
  /** Resolves when the announced root is settled, and at once if there is none. */
  readonly wait: () => Promise<void>
}

export function createRotationWait(): RotationWait {
  let announcedRoot: string | null = null
  // Each root has its own result. A stored list may still announce an earlier rotation, which the node confirms first.
  const resultsByRoot = new Map<string, PromiseWithResolvers<void>>()
  const resultOf = (root: string): PromiseWithResolvers<void> =>
    resultsByRoot.getOrInsertComputed(root, () => Promise.withResolvers())
  return {
    announce: (root) => {
      announcedRoot = root
    },
    settle: (root) => {
      if (root !== null) resultOf(root).resolve()
    },
    wait: async () => {
      if (announcedRoot !== null) await resultOf(announcedRoot).promise
    },
  }
}
