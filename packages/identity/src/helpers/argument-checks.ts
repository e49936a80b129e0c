// These checks validate arguments such as ids and roles, for callers in plain JavaScript. Each throws a `TypeError`.

import { checkNodeRole, checkOneOf, checkShape, type Rule, tagOf, toBytes, wrongArgument } from '@leastwise/base'
import { CLUSTER_ID, NEW_NODE_ID, NODE_ID, SIGNER, SPIFFE_ID, TRUST_DOMAIN, ZONE } from './rules.ts'

export type Check = (name: string, value: unknown) => void

const textCheck =
  ({ expected, test }: Rule): Check =>
  (name, value) => {
    if (!test(value)) throw wrongArgument(name, expected, value)
  }

export const checkRole: Check = checkNodeRole
export const checkNodeId: Check = /* @__PURE__ */ textCheck(NODE_ID)
export const checkNewNodeId: Check = /* @__PURE__ */ textCheck(NEW_NODE_ID)
export const checkClusterId: Check = /* @__PURE__ */ textCheck(CLUSTER_ID)
export const checkZone: Check = /* @__PURE__ */ textCheck(ZONE)
export const checkSpiffeId: Check = /* @__PURE__ */ textCheck(SPIFFE_ID)
export const checkTrustDomain: Check = /* @__PURE__ */ textCheck(TRUST_DOMAIN)

export const checkSigner = (signer: unknown): void => checkShape('signer', signer, 'sign', SIGNER.expected)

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
