// Makes the calls of `openSecrets` take effect in the order in which the application has made them, also without
// `await`. Otherwise a `release` could overtake a `grant` that waits for the CA, and the task would keep its secrets.
//
// One serial queue starts the calls, and does not wait for their end. The storage keeps the order among commits and
// among rewrites, but not between the two kinds. So a write starts only after all writes of the other kind have ended.

import { createSerialQueue } from '@leastwise/base'
import { withCallerStack } from '@leastwise/base/node/caller-stack.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import type { BlockState } from '@leastwise/storage/state/commits/state-types.ts'
import type { SecretsState, StoredEvent } from '../state/secrets-state.ts'

type StoredSecrets = BlockState<SecretsState, StoredEvent>

/** Returns the events of a change for the newest state, or throws to refuse the change. */
export type Decide = Parameters<StoredSecrets['commit']>[0]

/** A change that must first ask the CA is a promise, and keeps its place while it waits. A rejection refuses it. */
type Change = Decide | Promise<Decide>

/** The calls of the stored state, in order. */
export interface OrderedCalls {
  /** Reads the newest state. */
  readonly sync: StoredSecrets['sync']
  /** Appends the events of a change. */
  readonly commit: (change: Change) => Promise<unknown>
  /** Stores a change by replacing all records, which erases removed values. */
  readonly rewrite: (change: Change) => Promise<unknown>
}

type WriteKind = 'commit' | 'rewrite'

const OTHER_KIND = { commit: 'rewrite', rewrite: 'commit' } as const

export function orderCalls(block: Pick<Block, 'holdOpen' | 'isOpen'>, stored: StoredSecrets): OrderedCalls {
  const inOrder = createSerialQueue()
  const waiting = { commit: 0, rewrite: 0 }
  const running = { commit: 0, rewrite: 0 }
  let onWriteEnd = (): void => undefined

  /** A rewrite can store any change, so it sometimes takes the place of a commit. */
  function chooseKind(requested: WriteKind): WriteKind {
    // A commit would separate two rewrites that can share one write.
    const isBetweenRewrites = running.rewrite > 0 && waiting.rewrite > 0
    // A closing block refuses commits, but must still store the changes that it has accepted.
    return isBetweenRewrites || !block.isOpen() ? 'rewrite' : requested
  }

  async function write(kind: WriteKind, decide: Decide): Promise<unknown> {
    running[kind] += 1
    try {
      return await stored[kind](decide)
    } finally {
      running[kind] -= 1
      onWriteEnd()
    }
  }

  /** Resolves when the write has begun. Several calls may share its error, so only a refusal gets this call's stack. */
  async function startWrite(requested: WriteKind, change: Change): Promise<{ readonly writing: Promise<unknown> }> {
    // The change may be refused before its turn, and that must not count as an unhandled rejection.
    Promise.resolve(change).catch(() => undefined)
    waiting[requested] += 1
    try {
      return await inOrder(async () => {
        const decide = await change
        while (running[OTHER_KIND[chooseKind(requested)]] > 0)
          await new Promise<void>((resolve) => (onWriteEnd = resolve))
        return { writing: write(chooseKind(requested), decide) }
      })
    } catch (refusal) {
      throw withCallerStack(refusal, SecretsError)
    } finally {
      waiting[requested] -= 1
    }
  }

  async function store(requested: WriteKind, change: Change): Promise<unknown> {
    // V8 finds the caller for a stack trace only through promises with one handler. So `close` waits for another one.
    const { promise: mayClose, resolve: allowClose } = Promise.withResolvers<void>()
    block.holdOpen(mayClose)
    try {
      const { writing } = await startWrite(requested, change)
      return await writing
    } finally {
      allowClose()
    }
  }

  return {
    sync: async () => {
      // A read does not wait for the end of the writes before it, because a rewrite may take many attempts.
      if (waiting.commit + waiting.rewrite === 0) return await stored.sync()
      const { reading } = await inOrder(() => ({ reading: stored.sync() }))
      return await reading
    },
    // A stack trace has only ten frames, and should reach the application's line. Unlike a wrapper, `bind` adds none.
    commit: store.bind(null, 'commit'),
    rewrite: store.bind(null, 'rewrite'),
  }
}
