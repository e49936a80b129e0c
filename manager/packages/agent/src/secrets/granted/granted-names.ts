import { awaitUnlessAborted, type Clock, createDeadline } from '@leastwise/base'
import type { ListGrantedSecrets } from '@leastwise/swarm'
import { stripRotationSuffix } from '../tasks/task-contents.ts'

/** The names that a manager has listed. `too-old` is the answer of a manager that lists no names. */
export type ListedNames = readonly string[] | 'too-old' | 'no-answer'

/**
 * Asks the manager which secrets are granted to the node, and remembers what the node has learned. So the node can
 * answer while no manager does. Names and prefixes in arguments are in lower case.
 */
export interface GrantedNames {
  /** Call this function at each new session. Null forgets everything, for a node that has lost its identity. */
  readonly connect: (list: ListGrantedSecrets | null) => void
  /** Makes one attempt to list the names that begin with the prefix. Falls back on the names of `noteRead`. */
  readonly list: (prefix: string, signal: AbortSignal) => Promise<ListedNames>
  /** Records that the node has read all secrets whose names begin with the prefix. */
  readonly noteRead: (prefix: string, names: readonly string[]) => void
  readonly noteRefused: (name: string) => void
  /**
   * For a name without a value in memory: whether the node has learned before that no such secret is granted, and no
   * manager now says otherwise.
   */
  readonly isAbsent: (name: string, signal: AbortSignal) => Promise<boolean>
}

/** How long a node waits for a connected manager if the node has an earlier answer. */
export const KNOWN_ANSWER_TIMEOUT_MS = 1_500
/** Names may come from a program's input, so their number is limited. */
const MAX_REMEMBERED_ANSWERS = 1_000

/** Matches what a manager may list. Anything else is ignored, because the names appear in error messages. */
const NAME_PATTERN = /^[\w.-]{1,64}$/

interface GrantedNamesOptions {
  readonly clock: Clock
  /** Returns the name of a value in memory as the manager has spelled it, or undefined. */
  readonly findSpelling: (name: string) => string | undefined
  /** Aborts when the node closes. */
  readonly closed: AbortSignal
}

export function createGrantedNames({ clock, findSpelling, closed }: GrantedNamesOptions): GrantedNames {
  const readByPrefix = new Map<string, readonly string[]>()
  const refused = new Set<string>()
  let listNames: ListGrantedSecrets | null = null
  /** A request that the manager has not answered in time. While it is pending, no call waits for that manager. */
  let overdue: Promise<unknown> | null = null

  const ask = async (prefix: string): Promise<ListedNames> => {
    try {
      if (listNames === null) return 'no-answer'
      const names = await listNames(prefix, { signal: closed })
      const valid = names?.filter((name) => NAME_PATTERN.test(name) && name.toLowerCase().startsWith(prefix))
      // A restored manager knows the name of a lost value only in lower case.
      return valid?.map((name) => findSpelling(name) ?? name) ?? 'too-old'
    } catch {
      return 'no-answer'
    }
  }
  const askBriefly = async (prefix: string, signal: AbortSignal): Promise<ListedNames> => {
    if (overdue !== null) return 'no-answer'
    const asked = ask(prefix)
    using patience = createDeadline(signal, KNOWN_ANSWER_TIMEOUT_MS, clock)
    const answer = await awaitUnlessAborted(asked, patience.signal).catch(() => null)
    signal.throwIfAborted()
    if (answer !== null) return answer
    overdue = asked.finally(() => {
      overdue = null
    })
    return 'no-answer'
  }
  return {
    connect: (list) => {
      listNames = list
      overdue = null
      if (list !== null) return
      readByPrefix.clear()
      refused.clear()
    },
    list: async (prefix, signal) => {
      const before = readByPrefix.get(prefix)
      if (before === undefined) return await awaitUnlessAborted(ask(prefix), signal)
      const answer = await askBriefly(prefix, signal)
      return typeof answer === 'string'
        ? before.filter((name) => findSpelling(name.toLowerCase()) !== undefined)
        : answer
    },
    noteRead: (prefix, names) => {
      if (readByPrefix.size >= MAX_REMEMBERED_ANSWERS) readByPrefix.clear()
      readByPrefix.set(prefix, names)
    },
    noteRefused: (name) => {
      if (refused.size >= MAX_REMEMBERED_ANSWERS) refused.clear()
      refused.add(name)
    },
    isAbsent: async (name, signal) => {
      const isCovered = (prefix: string): boolean => name.length > prefix.length && name.startsWith(prefix)
      if (!refused.has(name) && ![...readByPrefix.keys()].some(isCovered)) return false
      const base = stripRotationSuffix(name)
      const answer = await askBriefly(base, signal)
      if (typeof answer === 'string') return answer === 'no-answer'
      return !answer.some((listed) => [name, base].includes(listed.toLowerCase()))
    },
  }
}
