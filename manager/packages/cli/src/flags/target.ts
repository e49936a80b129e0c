import { ClusterError, parseAddress } from '@leastwise/contract'
import type { RemoteManager } from '@leastwise/operator'
import { type ParsedArguments, readStringOption } from './command.ts'
import { type ParserOption, toParserOptions } from './flag-table.ts'
import { tunnelFlags } from './process-flags.ts'

/** The options that select the manager to which a command is sent. */
export const targetManagerOptions: Readonly<Record<string, Pick<ParserOption, 'type'>>> = {
  data: { type: 'string' },
  manager: { type: 'string' },
  identity: { type: 'string' },
  rule: { type: 'string' },
  cluster: { type: 'string' },
  'jwt-file': { type: 'string' },
  'trust-root': { type: 'string' },
  'trust-source': { type: 'string' },
  ...toParserOptions(tunnelFlags),
}

const hasAnyFlag = (given: ParsedArguments, ...flags: readonly string[]): boolean =>
  flags.some((flag) => given.options[flag] !== undefined)

/** Returns a remote manager, with the identity that it gives to a CI job. */
async function readManagerOfJob(given: ParsedArguments, signal = new AbortController().signal): Promise<RemoteManager> {
  const [{ obtainJobIdentity }, { readJoinRuleFlags }, { readTunnelFlags }] = await Promise.all([
    import('@leastwise/operator/job-identity'),
    import('./joining/token-flags.ts'),
    import('./tunnel-flags.ts'),
  ])
  const [manager, { join }] = [readStringOption(given, 'manager'), readJoinRuleFlags(given)]
  if (
    manager === undefined ||
    join === undefined ||
    hasAnyFlag(given, 'data', 'identity', 'trust-root', 'trust-source')
  )
    throw new ClusterError(
      'USAGE',
      'give --rule with --manager HOST:PORT, and without --data, --identity, --trust-root and --trust-source',
    )
  const target = { address: parseAddress(manager), tunnel: readTunnelFlags(given) }
  return { ...target, identity: await obtainJobIdentity(target, join, signal) }
}

/**
 * Returns the manager that the options select: the data directory of a local manager, or a remote manager.
 *
 * @param until - Signed metadata is refreshed until this signal aborts. Without it, the metadata is read once.
 * @throws ClusterError `USAGE`, `ADDRESS_INVALID`, `OPERATOR_IDENTITY_UNFIT`
 */
export async function readTargetManager(given: ParsedArguments, until?: AbortSignal): Promise<string | RemoteManager> {
  if (hasAnyFlag(given, 'rule', 'cluster', 'jwt-file')) return await readManagerOfJob(given, until)
  const [manager, identity] = [readStringOption(given, 'manager'), readStringOption(given, 'identity')]
  if ((manager === undefined) !== (identity === undefined))
    throw new ClusterError('USAGE', 'give --manager HOST:PORT and --identity FILE together')
  if (manager !== undefined && identity !== undefined) {
    if (readStringOption(given, 'data') !== undefined)
      throw new ClusterError('USAGE', 'a manager is named by --data or by --manager, not by both')
    const address = parseAddress(manager)
    // These modules load lazily. Most commands go to a local manager, and loading the modules would take longer than
    // such a command.
    const [{ openOperatorIdentity }, { readTrustFlags }, { readTunnelFlags }] = await Promise.all([
      import('@leastwise/operator/signed-identity'),
      import('./trust/trust-flags.ts'),
      import('./tunnel-flags.ts'),
    ])
    const over = new AbortController()
    const signal = until ?? over.signal
    try {
      return {
        address,
        tunnel: readTunnelFlags(given),
        identity: await openOperatorIdentity(identity, readTrustFlags(given, signal), signal),
      }
    } finally {
      // Stops the periodic refresh of the signed metadata, because most commands run only for a short time.
      over.abort()
    }
  }
  if (readStringOption(given, 'trust-root') !== undefined || readStringOption(given, 'trust-source') !== undefined)
    throw new ClusterError(
      'USAGE',
      '--trust-root and --trust-source are about a manager elsewhere; name it with --manager',
    )
  const data = readStringOption(given, 'data') ?? process.env['LEASTWISE_DATA'] ?? ''
  if (data === '')
    throw new ClusterError('USAGE', 'no manager is named; give its data directory with --data DIR or in LEASTWISE_DATA')
  return data
}
