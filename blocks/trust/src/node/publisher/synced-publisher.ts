import type { PublicationExchange } from '../publications/exchange.ts'
import type { Sealer } from '../sealed/sealer-types.ts'
import type { Publisher, PublisherOptions } from './publisher-types.ts'

type WholePublisher = Publisher & Sealer & PublicationExchange

/**
 * Says which calls must sync with the manager: those that publish, and those that return files for the manager. A new
 * call needs an entry, or the compiler refuses it.
 */
const NEEDS_MANAGER: Readonly<Record<keyof WholePublisher, boolean>> = {
  addReader: true,
  beforePublishing: false,
  compare: false,
  countersign: true,
  createKey: false,
  createZone: true,
  delegate: true,
  discard: false,
  endRotation: true,
  list: false,
  policy: false,
  publicFiles: false,
  removeReader: true,
  renew: true,
  rollBack: true,
  rotate: true,
  seal: true,
  sealedFiles: true,
  setPolicy: true,
  sign: true,
  status: false,
}

/** Returns a publisher that compares its directory with the manager's publication before a change, and sends the result. */
export function withManager(
  publisher: WholePublisher,
  manager: NonNullable<PublisherOptions['manager']>,
  warn: (warning: string) => void,
): WholePublisher {
  /** The end of the queue. Calls run one at a time, each between its two comparisons with the manager. */
  let last: Promise<unknown> = Promise.resolve()
  const synced =
    (call: (...given: never[]) => Promise<unknown>) =>
    async (...given: never[]): Promise<unknown> => {
      const mine = last.then(async () => {
        // The first sync refuses a directory that is behind the manager. The second one sends the change.
        await manager.syncPublication(publisher)
        const result = await call(...given)
        for (const warning of (await manager.syncPublication(publisher)).warnings) warn(warning)
        return result
      })
      last = mine.catch(() => undefined)
      return await mine
    }
  const names = (Object.keys(NEEDS_MANAGER) as (keyof WholePublisher)[]).filter((name) => NEEDS_MANAGER[name])
  return {
    ...publisher,
    ...Object.fromEntries(
      names.map((name) => [name, synced(publisher[name] as (...given: never[]) => Promise<unknown>)]),
    ),
  }
}
