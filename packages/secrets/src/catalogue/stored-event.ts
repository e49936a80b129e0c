import { withStoredNumbers } from '@leastwise/base'
import type { GrantReference, SecretCatalogueEvent } from './catalogue-events.ts'

const OF_EVENT = ['at', 'expiresAt', 'from', 'keep', 'valueVersion', 'version']
const OF_SECRET = ['createdAt', 'current', 'keep', 'next', 'previous', 'updatedAt', 'version']
const OF_VERSION = ['at', 'expiresAt', 'from', 'retiredAt', 'sizeBytes', 'valueVersion']
const OF_REFERENCE = ['gid', 'mode', 'uid', 'version']

/** Returns a copy of a reference that comes from a host's database. */
export const readStoredReference = (reference: GrantReference): GrantReference =>
  withStoredNumbers({ ...reference, uid: reference.uid ?? null, gid: reference.gid ?? null }, OF_REFERENCE)

/** Reads an event from a host's database. A version as text would match none, so a retired value would stay. */
export function readStoredEvent(event: SecretCatalogueEvent): SecretCatalogueEvent {
  if (event.type !== 'secret-restored') return withStoredNumbers(event, OF_EVENT)
  const versions = event.versions.map((version) => withStoredNumbers(version, OF_VERSION))
  return withStoredNumbers(
    { ...event, versions, next: event.next ?? null, previous: event.previous ?? null },
    OF_SECRET,
  )
}
