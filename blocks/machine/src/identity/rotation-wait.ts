// Lets the opening of an identity wait for its part in a root rotation. A short command would otherwise end before the
// background jobs have confirmed the new root, and the rotation would wait until that node's certificate expires.

export interface RotationWait {
  /** Notes that this node has confirmed a new root, or that a step towards that has failed. Null is no rotation. */
  readonly settle: (root: string | null) => void
  /** Resolves when the root of the running rotation is settled, and at once if no rotation runs. */
  readonly wait: () => Promise<void>
}

/** @param nextRoot - Returns the new root of a running rotation, or null. */
export function createRotationWait(nextRoot: () => string | null): RotationWait {
  // Each root has its own result. A stored list may still announce an earlier rotation, which the node confirms first.
  const resultsByRoot = new Map<string, PromiseWithResolvers<void>>()
  const resultOf = (root: string): PromiseWithResolvers<void> => {
    const result = resultsByRoot.get(root) ?? Promise.withResolvers()
    resultsByRoot.set(root, result)
    return result
  }
  return {
    settle: (root) => {
      if (root !== null) resultOf(root).resolve()
    },
    wait: async () => {
      const root = nextRoot()
      if (root !== null) await resultOf(root).promise
    },
  }
}
