// Copies and checks the grant that an application passes to `ca.sign`. A grant says which identity a certificate gets.

import {
  checkNoInheritedZone,
  checkObject,
  checkWholeNumber,
  copyArgument,
  hideCredentials,
  RENEWAL_ID_PREFIX,
  readField,
} from '@leastwise/base'
import { IdentityError } from '../../../errors.ts'
import { checkNodeId, checkRole, checkZone } from '../../../helpers/argument-checks.ts'
import type { ShownToCa } from './ca-restore-warning.ts'
import type { CaGrant } from './ca-types.ts'

/** A node renews at half of the lifetime, and at most once in five seconds. */
// Limit: lifetime of a node's certificate from `openCa`. Allowed: at least `MIN_CA_LIFETIME_MS`; 90 days unless set.
// Beyond it: `LIFETIME_TOO_SHORT`.
export const MIN_CA_LIFETIME_MS = 10_000

export function checkLifetime(lifetimeMs: number): void {
  checkWholeNumber('lifetimeMs', lifetimeMs)
  if (lifetimeMs < MIN_CA_LIFETIME_MS)
    throw new IdentityError('LIFETIME_TOO_SHORT', 'lifetimeMs is under 10 seconds; give the lifetime in milliseconds')
}

/** Returns the checked lifetime of a grant, or the default if it has none. */
export function readLifetime(grant: CaGrant, defaultMs: number): number {
  const lifetimeMs = readField(grant, 'lifetimeMs')
  if (lifetimeMs === undefined) return defaultMs
  checkLifetime(lifetimeMs)
  return lifetimeMs
}

/** The fields of a grant, and the other fields of the results of `tokens.redeem` and `identity.peerOf`. */
const GRANT_FIELDS: Readonly<Record<keyof CaGrant, true> & Record<string, true>> = {
  nodeId: true,
  role: true,
  zone: true,
  lifetimeMs: true,
  tokenId: true,
  clusterId: true,
  serial: true,
  notBefore: true,
  notAfter: true,
  fingerprint: true,
}

function allKeysOf(value: object | null): readonly PropertyKey[] {
  if (value === null || value === Object.prototype) return []
  return [...Reflect.ownKeys(value), ...allKeysOf(Reflect.getPrototypeOf(value))]
}

/** Copies a grant, and reads only its known fields. It may be a row of an ORM, whose other getters run queries. */
export function copyGrant<Grant>(grant: Grant, knownFields: object = GRANT_FIELDS): Grant {
  if (typeof grant !== 'object') return grant
  const otherKeys = allKeysOf(grant).filter((key) => !Object.hasOwn(knownFields, key))
  // `copyArgument` calls no getter of the fields in its second argument.
  return copyArgument(grant, otherKeys)
}

/** @param signerId - The id under which the CA signs its eviction lists. No node may get it. */
export function checkGrant(grant: CaGrant, clusterId: string, signerId: string): void {
  // This throws if `Object.prototype` has a `zone`, which each grant without a zone would inherit.
  checkNoInheritedZone()
  checkObject('grant', grant)
  // `tokens.redeem` gives such an id to the request of an expired node, so that this call refuses it.
  if (typeof grant.nodeId === 'string' && grant.nodeId.startsWith(RENEWAL_ID_PREFIX))
    throw new IdentityError(
      'TOKEN_NOT_FOR_RENEWAL',
      'the request is the renewal of an expired machine, and not a join; pass it to ca.renew, and not to tokens.redeem',
    )
  checkNodeId('grant.nodeId', grant.nodeId)
  checkRole('grant.role', grant.role)
  if (grant.zone !== undefined) checkZone('grant.zone', grant.zone)
  const unknownField = Object.keys(grant).find((name) => !Object.hasOwn(GRANT_FIELDS, name))
  if (unknownField !== undefined)
    throw new TypeError(
      `ca.sign: a grant has no field ${JSON.stringify(hideCredentials(unknownField))}; it has nodeId, role, zone, lifetimeMs`,
    )
  if ('clusterId' in grant && grant.clusterId !== clusterId)
    throw new IdentityError('PEER_WRONG_CLUSTER', 'the grant is for a node of another CA; let that CA sign')
  if (grant.nodeId === signerId)
    throw new IdentityError(
      'NODE_EXISTS',
      'this node id is reserved, because the CA signs its eviction lists with it; choose another id',
    )
}

/** Whether the grant is a result of `identity.peerOf`, which makes the request a renewal. */
export const isPeer = (grant: CaGrant): grant is CaGrant & ShownToCa =>
  ['serial', 'notBefore', 'notAfter'].every((name) => name in Object(grant))
