// An application's database may return a number as text, or leave out a null. This file restores both in the events of
// secrets.

import { withStoredNumbers } from '@leastwise/base'
import type { GrantReference, SecretCatalogueEvent } from './catalogue-events.ts'

const EVENT_NUMBERS = ['at', 'expiresAt', 'from', 'keep', 'valueVersion', 'version']
const SECRET_NUMBERS = ['createdAt', 'current', 'keep', 'next', 'previous', 'updatedAt', 'version']
const VERSION_NUMBERS = ['at', 'expiresAt', 'from', 'retiredAt', 'sizeBytes', 'valueVersion']
const REFERENCE_NUMBERS = ['gid', 'mode', 'uid', 'version']

/** Returns a copy of a reference that comes from an application's database. */
export const readStoredReference = (reference: GrantReference): GrantReference =>
  withStoredNumbers({ ...reference, uid: reference.uid ?? null, gid: reference.gid ?? null }, REFERENCE_NUMBERS)

/** Reads an event from an application's database. A version as text would match none, so a retired value would stay. */
export function readStoredEvent(event: SecretCatalogueEvent): SecretCatalogueEvent {
  if (event.type !== 'secret-restored') return withStoredNumbers(event, EVENT_NUMBERS)
  const versions = event.versions.map((version) => withStoredNumbers(version, VERSION_NUMBERS))
  return withStoredNumbers(
    { ...event, versions, next: event.next ?? null, previous: event.previous ?? null },
    SECRET_NUMBERS,
  )
}
