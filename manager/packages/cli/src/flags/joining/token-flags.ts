import { statSync } from 'node:fs'
import type { NodeOptions } from '@leastwise/agent'
import { ClusterError, extractCredential } from '@leastwise/contract'
import { describeReadError, readBeginning } from '@leastwise/contract/read-file'
import { type ParsedArguments, readStringOption } from '../command.ts'

/** The size limit for a token file. A token has 86 characters, but the file may have other text around it. */
const MAX_TOKEN_FILE_BYTES = 64 * 1024

/** Builds the node's option `join` from the flags `--rule`, `--cluster`, and `--jwt-file` or `--jwt-command`. */
export function readJoinRuleFlags(given: ParsedArguments): Pick<NodeOptions, 'join'> {
  const flags = ['rule', 'cluster', 'jwt-file', 'jwt-command']
  const [rule, cluster, jwtFile, command] = flags.map((flag) => readStringOption(given, flag))
  const source = jwtFile ?? command
  if ((rule ?? cluster ?? source) === undefined) return {}
  if (jwtFile !== undefined && command !== undefined)
    throw new ClusterError('USAGE', 'give the JWT with --jwt-file or with --jwt-command, not with both')
  if (rule === undefined || cluster === undefined || source === undefined || source === '')
    throw new ClusterError('USAGE', 'a join by a rule needs --rule NAME, --cluster DIGEST and --jwt-file FILE')
  if ((readStringOption(given, 'token') ?? readStringOption(given, 'token-file')) !== undefined)
    throw new ClusterError('USAGE', 'a worker joins by a rule or with a token; leave one of them out')
  if (jwtFile !== undefined) return { join: { rule, cluster, jwtFile } }
  const jwt = async (audience: string): Promise<string> =>
    await (await import('./jwt-command.ts')).runJwtCommand(source, audience)
  return { join: { rule, cluster, jwt } }
}

/**
 * Returns the join token from `--token`, or from the file that `--token-file` names.
 *
 * @param need - With `optional`, only a regular file is read. Reading a pipe or a terminal could block a node that
 * needs no token.
 */
export function readJoinToken(given: ParsedArguments, need?: 'optional'): string {
  const token = readStringOption(given, 'token')
  const file = readStringOption(given, 'token-file')
  if (token !== undefined && file !== undefined)
    throw new ClusterError('USAGE', 'give the join token with --token or with --token-file, not with both')
  if (token !== undefined) return extractCredential('join token', token)
  if (file === undefined) {
    throw new ClusterError(
      'TOKEN_NEEDED',
      'this node has not joined yet; give it a join token with --token-file FILE or --token TOKEN',
    )
  }
  let content: Uint8Array
  try {
    const isSkipped = need === 'optional' && !statSync(file).isFile()
    content = isSkipped ? new Uint8Array() : readBeginning(file, MAX_TOKEN_FILE_BYTES)
  } catch (cause) {
    throw new ClusterError(
      'TOKEN_NEEDED',
      `the file that --token-file names ${describeReadError(cause)}; name a file that holds a join token`,
      { cause },
    )
  }
  const found = extractCredential('join token', content)
  if (found === '') throw new ClusterError('TOKEN_NEEDED', 'the file with the join token is empty; write it again')
  return found
}
