import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type ParsedArguments, readStringOption } from '../command.ts'

/** Returns the trust directory in `LEASTWISE_TRUST`. An empty variable counts as absent. */
export const readTrustVariable = (): string | undefined =>
  process.env['LEASTWISE_TRUST'] === '' ? undefined : process.env['LEASTWISE_TRUST']

/** Returns the trust directory of `--trust`, or else of the variable. */
export const readTrustDirectory = (given: ParsedArguments): string | undefined =>
  readStringOption(given, 'trust') ?? readTrustVariable()

/**
 * Returns the arguments of a `trust` command, with the directory from the variable in front if they lack one.
 *
 * @param counts - The least and the most arguments after the directory.
 */
export function withTrustDirectory(
  words: readonly string[],
  [least, most]: readonly [number, number],
): readonly string[] {
  const [variable, first = ''] = [readTrustVariable(), words[0]]
  const hasOwn = words.length > least && (most === least || existsSync(join(first, 'public', 'root.json')))
  return variable === undefined || hasOwn ? words : [variable, ...words]
}
