import { type NodeOptions, resolveNodeOptions } from '@leastwise/agent'
import type { ParsedArguments } from '../command.ts'
import { type FlagDefinition, readOptionsFromFlags } from '../flag-table.ts'
import { readTunnelFlags } from '../tunnel-flags.ts'
import { readJoinRuleFlags, readJoinToken } from './token-flags.ts'

/** Returns the settings with which a node joins its cluster, by a token or by a rule. */
export function readJoinSettings(
  flags: readonly FlagDefinition<NodeOptions>[],
  given: ParsedArguments,
  options: Pick<NodeOptions, 'directory' | 'managers' | 'share'>,
): ReturnType<typeof resolveNodeOptions> {
  const byRule = readJoinRuleFlags(given)
  const token = { obtain: () => readJoinToken(given), peek: () => readJoinToken(given, 'optional') }
  return {
    ...resolveNodeOptions({
      ...readOptionsFromFlags(flags, given),
      ...byRule,
      ...options,
      tunnel: readTunnelFlags(given),
    }),
    ...(byRule.join === undefined ? { token } : {}),
  }
}
