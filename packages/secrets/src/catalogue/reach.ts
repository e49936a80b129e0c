// The reach of a secret is the list of zones and services whose tasks may get it. `checkPlace` enforces it at each
// grant. The other functions make sure that a mistake in a list cannot leave a secret without its restriction.

import {
  checkArray,
  checkAwaited,
  checkNoInheritedZone,
  checkNotPolluted,
  checkString,
  isBytes,
  isZoneName,
  readField,
} from '@leastwise/base'
import { SecretsError } from '../errors.ts'
import { MAX_REACH } from '../limits.ts'
import { unshared } from './unshared.ts'

/** Restricts which tasks can get a secret. A field that is absent allows all tasks. */
export interface Reach {
  /** Only tasks on nodes in one of these zones can get the secret. */
  readonly zones?: readonly string[] | undefined
  /** Only tasks that belong to one of these services can get the secret. */
  readonly services?: readonly string[] | undefined
}

/** The zone in which a task runs, and the service to which it belongs, according to the application's own records. */
export interface TaskPlace {
  readonly zone?: string
  readonly service?: string
}

function checkNames(names: readonly string[] | undefined): readonly string[] | undefined {
  if (names === undefined) return undefined
  checkArray('zones and services', names)
  for (const name of names) checkString('the name of a zone or service', name)
  // A service has the form of a zone.
  if (names.length < 1 || names.length > MAX_REACH || !names.every(isZoneName))
    throw new SecretsError(
      'SECRET_REACH_INVALID',
      `there must be 1 to ${MAX_REACH} zones or services, each with a name of 1 to 40 characters of a-z, 0-9 and hyphen, a letter first; correct the list`,
    )
  return Object.freeze([...new Set(names)].sort())
}

/**
 * Validates the zones and services to which a secret is restricted. Returns them sorted and without duplicates.
 *
 * @throws {@link SecretsError} `SECRET_REACH_INVALID` if a name is invalid, or a list is empty or too long.
 */
export function checkReach(reach: Reach): Reach {
  checkAwaited('the reach', reach)
  const zones = checkNames(reach.zones)
  const services = checkNames(reach.services)
  return { ...(zones === undefined ? {} : { zones }), ...(services === undefined ? {} : { services }) }
}

/** Copies only the fields `zones` and `services` of an object. The result is empty for an unrestricted secret. */
export const reachOf = (reach: Reach): Reach => {
  const zones = readField(reach, 'zones')
  const services = readField(reach, 'services')
  return {
    ...(zones === undefined ? {} : { zones: unshared(zones) }),
    ...(services === undefined ? {} : { services: unshared(services) }),
  }
}

/**
 * An application's database may return a list as text or as a `Buffer`, in which `includes` would find a part of a
 * name.
 */
function readStoredNames(names: Reach['zones'] | string | Uint8Array): Reach['zones'] {
  const isText = typeof names === 'string' || isBytes(names)
  if (!isText) return names
  return String(names).match(/[\w-]+/g) ?? []
}

/** A task without a zone or a service is in no list. */
const isListed = (name: string | undefined, names: readonly string[]): boolean =>
  name !== undefined && names.includes(name)

/** Whether a secret with this list of services is for a task of this service. Without a list, it is for each task. */
export const allowsService = (services: Reach['services'], service: string | undefined): boolean =>
  services === undefined || isListed(service, services)

/**
 * Checks that the zone and service of a task are among those to which a secret is restricted.
 *
 * @throws {@link SecretsError} `SECRET_WRONG_ZONE` or `SECRET_WRONG_SERVICE` otherwise.
 */
export function checkPlace(reach: Reach, { zone, service }: TaskPlace): void {
  checkAwaited('the reach', reach)
  checkNoInheritedZone()
  const zones = readStoredNames(reach.zones)
  const services = readStoredNames(reach.services)
  if (zones !== undefined && !isListed(zone, zones))
    throw new SecretsError(
      'SECRET_WRONG_ZONE',
      `a secret of the task is only for nodes of zone ${zones.join(' or ')}, and this node is not one; run the task there`,
    )
  if (services === undefined) return
  checkNotPolluted('service')
  if (!allowsService(services, service))
    throw new SecretsError(
      'SECRET_WRONG_SERVICE',
      `a secret of the task is only for the service ${services.join(' or ')}, and this task belongs to ${service ?? 'none'}; if the task is part of that service, name the service in the task`,
    )
}
