// Checks the commands of this package's deciders, for callers in plain JavaScript.

import { checkArgument, checkOneOf, type Rule, tagOf } from '@leastwise/base'

/** For each type of command, the rules of its fields. */
export type CommandRules<Command extends { readonly type: string }> = {
  readonly [Type in Command['type']]: { readonly [Field in keyof Extract<Command, { type: Type }>]?: Rule }
}

/**
 * Returns the command, with each `Date` converted to epoch milliseconds. Unlike options, a command may have further
 * fields.
 *
 * @throws TypeError if the command has an unknown type, or if one of its fields breaks its rule.
 */
export function readCommand<Command extends { readonly type: string }>(
  given: Command,
  rules: NoInfer<CommandRules<Command>>,
): Command {
  const { type } = given
  // A list with one type would pass as a key, and then match no `case`.
  if (typeof type !== 'string' || !Object.hasOwn(rules, type))
    checkOneOf('the type of the command', type, Object.keys(rules))
  let command = given
  for (const [name, rule] of Object.entries(rules[type as Command['type']] as Readonly<Record<string, Rule>>)) {
    const value = given[name as keyof Command]
    if (typeof value === 'object' && tagOf(value) === 'Date') command = { ...command, [name]: Number(value) }
    checkArgument(type, name, command[name as keyof Command], rule)
  }
  return command
}
