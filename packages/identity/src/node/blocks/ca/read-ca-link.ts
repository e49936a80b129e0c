// Reads the links of a CA for the identity of the same process. That CA may come from another copy of this package.
// Only this file knows that the CA of an earlier release lacks some members.

import { LIST_WATCH, type ListWatch } from '@leastwise/base/node'
import { CA_LINK, type CaLink } from './ca-link.ts'
import type { Ca } from './ca-types.ts'

interface LinkedCa extends Omit<CaLink, 'evicted'> {
  /** It is undefined if the CA cannot list its evicted nodes. */
  readonly evicted: CaLink['evicted'] | undefined
}

/** The link as a CA of this or a former release has written it. */
type ExchangedLink = Omit<CaLink, 'beginJoin' | 'catchUpList' | 'evicted' | 'knownRoots'> & Partial<CaLink>

const findNothing = async (): Promise<null> => await Promise.resolve(null)

/** @throws TypeError for any other object than a result of `openCa`, also for a copy or a wrapper of one. */
export function linkOf(ca: Ca): LinkedCa {
  const link = Object.getOwnPropertyDescriptor(ca, CA_LINK)?.value as ExchangedLink | undefined
  const knownRoots = (): readonly string[] => (ca.nextRoot === null ? [ca.trustBundle] : [ca.trustBundle, ca.nextRoot])
  if (link !== undefined)
    return { beginJoin: findNothing, catchUpList: findNothing, knownRoots, evicted: undefined, ...link }
  // An object with only the second link is a CA of a release with another `CA_LINK`.
  const hint = Object.hasOwn(ca, LIST_WATCH)
    ? ' of this release, and is from another copy of leastwise; install only one'
    : '; await that call'
  throw new TypeError(`openIdentity: ca must be a result of openCa${hint}`)
}

/** Each CA that {@link linkOf} accepts has this link too. */
export const watchOf = (ca: Ca): ListWatch => Reflect.get(ca, LIST_WATCH) as ListWatch
