// These checks validate arguments such as ids and roles, for callers in plain JavaScript. Each throws a `TypeError`.

import {
  checkNodeRole,
  checkOneOf,
  checkShape,
  describeWrongText,
  tagOf,
  toBytes,
  wrongArgument,
} from '@leastwise/base'
import { isClusterId, isNodeId } from '../certificate/node-identity.ts'
import { isZone } from '../certificate/zone.ts'
import { isSpiffeId, isTrustDomain } from '../spiffe/spiffe-id.ts'

export type Check = (name: string, value: unknown) => void

const textCheck =
  (expected: string, isValid: (text: string) => boolean, plainLength?: number): Check =>
  (name, value) => {
    if (typeof value !== 'string') throw wrongArgument(name, expected, value)
    if (isValid(value)) return
    const found = describeWrongText(value, isValid, plainLength)
    throw new TypeError(`${name} must be ${expected}${found === null ? '' : `, but is ${found}`}`)
  }

export const checkRole: Check = checkNodeRole
export const checkNodeId: Check = textCheck(
  'an id of 25 characters of 0-9 and a-z, as createId returns it',
  isNodeId,
  25,
)
export const checkClusterId: Check = textCheck(
  'a cluster id of 25 characters of 0-9 and a-z, as createId returns it',
  isClusterId,
  25,
)
export const checkZone: Check = textCheck(
  'a zone of up to 40 characters of a-z, 0-9 and inner hyphens, a letter first',
  isZone,
)
export const checkSpiffeId: Check = /* @__PURE__ */ textCheck('a SPIFFE ID, as parseSpiffeId accepts it', isSpiffeId)
export const checkTrustDomain: Check = /* @__PURE__ */ textCheck(
  'a trust domain, as parseTrustDomain accepts it',
  isTrustDomain,
)

export const checkSigner = (signer: unknown): void =>
  checkShape(
    'signer',
    signer,
    'sign',
    'openSigner(privateKey) or openSigner(pair.privateKey) from leastwise/identity/node, or another Signer',
  )

/** Checks that the options of a pure call have each of these ports. */
export function checkHasPorts(options: unknown, ...ports: readonly ('digest' | 'now' | 'random' | 'verifier')[]): void {
  for (const port of ports)
    if ((options as Readonly<Record<string, unknown>> | undefined)?.[port] === undefined)
      throw new TypeError(`${port} must be in the options; give { ...systemPorts } from leastwise/identity/node`)
}

/** Returns a check that accepts `undefined`, and passes any other value to `check`. */
export const optional =
  (check: Check): Check =>
  (name, value) => {
    if (value !== undefined) check(name, value)
  }

/** A table of argument checks for a decider's commands: for each command type, one check for each field. */
export type CommandChecks<Command extends { readonly type: string }> = {
  readonly [Type in Command['type']]: { readonly [Field in keyof Extract<Command, { type: Type }>]?: Check }
}

/**
 * Returns the command, with each `Date` converted to epoch milliseconds.
 *
 * @throws TypeError if the command has an unknown type, or if one of its fields fails its check.
 */
export function checkCommand<Command extends { readonly type: string }>(
  command: Command,
  checks: NoInfer<CommandChecks<Command>>,
): Command {
  const { type } = command
  if (!Object.hasOwn(checks, type)) checkOneOf('the type of the command', type, Object.keys(checks))
  const fields = checks[type as Command['type']] as Readonly<Record<string, Check>>
  let checked = command
  for (const name of Object.keys(fields)) {
    const value = command[name as keyof Command]
    if (typeof value === 'object' && tagOf(value) === 'Date') checked = { ...checked, [name]: Number(value) }
    fields[name]?.(name, checked[name as keyof Command])
  }
  return checked
}

/**
 * Throws a `TypeError` unless a root's private key converts to bytes, or is absent because the key is stored elsewhere.
 * This catches a key that JSON has turned into an object.
 */
export function checkRootKey(privateKey: unknown): void {
  if (privateKey !== null && privateKey !== undefined) toBytes('privateKey', privateKey)
}
