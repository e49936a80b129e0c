// Reads the link of a CA for `openSecrets`: what the CA has in memory, so that the secrets know it without waiting.
// An application's own object in place of the CA has no link, and so no memory.

import { checkLinkVersion } from '@leastwise/protocol/links/block-links.ts'
import { LIST_WATCH, type ListWatch } from '@leastwise/protocol/links/list-watch.ts'
import type { SecretsCa } from './secrets-types.ts'

export interface CaMemory extends Pick<ListWatch, 'failures' | 'follow' | 'hadWorkers' | 'isExpired' | 'isFresh'> {
  /** Whether `follow` reports new lists, and `node` has answers. */
  readonly isLive: boolean
  readonly listNumber: () => number
  /** Returns undefined if only `ca.node` can tell. */
  readonly isEvicted: (nodeId: string) => boolean | undefined
  /** Returns undefined if only `ca.node` can tell. */
  readonly node: (nodeId: string) => ReturnType<ListWatch['node']> | undefined
  /**
   * Returns the signed list of evictions, and the mark of its version. If `heldMark` names a recent version, the list
   * has only the later entries. An application's own `ca.evictions` always gives the whole list, without a mark.
   */
  readonly readList: (heldMark: string) => Promise<{ readonly mark?: string; readonly list: string }>
}

const noAnswer = (): undefined => undefined

/** The memory of an application's own object. */
const NO_MEMORY: Omit<CaMemory, 'readList'> = {
  isLive: false,
  listNumber: () => 0,
  follow: () => noAnswer,
  isEvicted: noAnswer,
  node: noAnswer,
  isFresh: () => true,
  isExpired: undefined,
  failures: () => 0,
  hadWorkers: false,
}

/** @throws TypeError for a copy such as `{ ...ca }`, which has the methods of a CA, but not its link. */
export function memoryOf(ca: SecretsCa): CaMemory {
  const link = Reflect.get(ca, LIST_WATCH) as ListWatch | undefined
  checkLinkVersion('openSecrets: ca', link)
  // The secrets never call `rotateRoot`. So an object with that method is a copy, and not the application's own small
  // object.
  const isCopyOfCa = link === undefined && 'rotateRoot' in ca
  if (isCopyOfCa)
    throw new TypeError(
      'openSecrets: ca is a copy of a result of openCa, so the tasks of an evicted node would never be released; give the result itself, or wrap it with Object.create(ca)',
    )
  const readWholeList = async (): Promise<{ readonly list: string }> => ({ list: await ca.evictions() })
  if (link === undefined) return { ...NO_MEMORY, readList: readWholeList }
  return {
    ...link,
    isLive: true,
    listNumber: link.number,
    // If the application has replaced `ca.evictions`, `since` must not bypass the replacement.
    readList: async (heldMark) => await (link.evictions === ca.evictions ? link.since(heldMark) : readWholeList()),
  }
}
