// The command `leastwise-log`, which inspects, verifies or repairs a log that no process has open.
//
// The key ring is the file with the log's data keys. A wrapper encrypts those keys with an unlock key or a passphrase.

import { realpath } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { nodeFiles } from '@leastwise/log/disk/node-files.ts'
import { dataKeyCache } from '@leastwise/log/keys/node/data-key-cache.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { isLogId } from '@leastwise/raftlog/format/file-header.ts'
import { isAnyOf, isClear } from '@leastwise/raftlog/keys/key-wrapper.ts'
import { decodeKeyring } from '@leastwise/raftlog/keys/keyring.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { fileKeyStore } from '@leastwise/raftlog/node/file-key-store.ts'
import type { KeyStore, KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { anyOf } from '@leastwise/raftlog/wrappers/any-of.ts'
import { inspectLog } from '../inspect-log.ts'
import type { RepairReport } from '../repair-log.ts'
import { noLogHere, type ToolKeys } from '../tool-parts.ts'
import { verifyLog } from '../verify-log.ts'
import { formatInspected, formatJson, formatRepair, formatVerification } from './log-report.ts'
import { openSecret, type SecretSource } from './log-secret.ts'
import { repairDirectory } from './repair-directory.ts'

const NAME = 'leastwise-log'
const USAGE = [
  `usage: ${NAME} inspect DIR [--keys FILE] [SECRET] [--show-content] [--json]`,
  `       ${NAME} verify DIR --keys FILE [SECRET] [--cluster ID] [--log ID] [--no-lock] [--json]`,
  `       ${NAME} repair DIR --keys FILE [SECRET] --out NEW --salvage NEW [--cluster ID] [--log ID] [--no-lock] [--json]`,
  '',
  'Shows what is in the directory of an encrypted log, verifies it, or makes a whole log out of a damaged one.',
  '',
  '  --keys FILE             the key ring of the log',
  '  SECRET, if it is locked:',
  '    --unlock-key-file F   holds SWMKEY-1-..., or enough shares of it, one a line',
  '    --passphrase-file F   holds the passphrase; F is "-" for what is piped in',
  '  --show-content          print the content of entries',
  '  --cluster ID, --log ID  whose log it must be',
  '  --no-lock               for media that cannot be written; a log that is in use then seems damaged',
  '  --out NEW               where the repaired log goes',
  '  --salvage NEW           where intact entries go that are not known to go on from it',
  '  --json                  print one JSON object a line',
  '  --help                  print this',
  '',
  'Exit code: 0 nothing is damaged or lost, 1 something is, 2 wrong usage, or it could not be done.',
].join('\n')

/** The standard streams of the command. The texts that it writes include their line ends. */
export interface LogCommandWorld {
  /** Writes to standard output. The command awaits the result before it writes more. */
  readonly out: (text: string) => unknown
  readonly err: (text: string) => void
  /** Reads all of standard input. */
  readonly input: () => Promise<Uint8Array>
}

/** The exit code of `leastwise-log`: 0 for no damage, 1 for damage, 2 for wrong usage or a failure of the command. */
export type LogExitCode = 0 | 1 | 2

/** The parsed command line, with the streams and the signal of this run. */
interface Asked {
  readonly directory: string
  readonly keys: string | undefined
  readonly secret: SecretSource
  readonly out: string | undefined
  readonly salvage: string | undefined
  readonly content: 'shown' | 'redacted'
  readonly lock: 'taken' | 'none'
  readonly clusterId: string | undefined
  readonly logId: string | undefined
  readonly json: boolean
  readonly world: LogCommandWorld
  readonly signal: AbortSignal
}

const JOBS = { inspect, verify, repair } as const
const isJob = (name: string | undefined): name is keyof typeof JOBS => name !== undefined && Object.hasOwn(JOBS, name)

/** Runs the command `leastwise-log` with these arguments, and returns its exit code. */
export async function runLogCommand(
  args: readonly string[],
  world: LogCommandWorld,
  { signal }: { readonly signal: AbortSignal },
): Promise<LogExitCode> {
  const complain = (text: string): LogExitCode => {
    world.err(`${NAME}: ${text}\n`)
    return 2
  }
  const parsed = readArguments(args)
  if (parsed?.help === true) {
    await world.out(`${USAGE}\n`)
    return 0
  }
  // The messages never quote an argument, because it could be a key that was pasted in the wrong place.
  if (parsed === null) return complain('an option is unknown or given twice; see --help')
  const [job, directory, ...more] = parsed.positionals
  if (!isJob(job) || directory === undefined || more.length > 0) {
    return complain('say inspect, verify or repair, and one directory; see --help')
  }
  if (job !== 'inspect' && parsed.asked.keys === undefined) return complain('this needs --keys; see --help')
  if (job === 'repair' && (parsed.asked.out === undefined || parsed.asked.salvage === undefined)) {
    return complain('a repair needs --out and --salvage; see --help')
  }
  if ([parsed.asked.clusterId, parsed.asked.logId].some((id) => id !== undefined && !isLogId(id))) {
    return complain('an id has 1 to 64 visible ASCII characters; see --cluster and --log')
  }
  try {
    return await JOBS[job]({ ...parsed.asked, directory, world, signal })
  } catch (error) {
    if (error instanceof RaftLogError) return complain(`${error.code}: ${error.message}`)
    if (error instanceof RangeError) return complain(error.message)
    throw error
  }
}

function secretSourceOf(unlockKeyFile: string | undefined, passphraseFile: string | undefined): SecretSource {
  if (unlockKeyFile !== undefined) return { kind: 'unlock-key', path: unlockKeyFile }
  if (passphraseFile !== undefined) return { kind: 'passphrase', path: passphraseFile }
  return { kind: 'none' }
}

/** Returns null for an unknown or repeated option, and for two kinds of secret. */
function readArguments(args: readonly string[]) {
  const flag = { type: 'boolean', default: false } as const
  const text = { type: 'string' } as const
  try {
    const { values, positionals, tokens } = parseArgs({
      args: [...args],
      options: {
        keys: text,
        'unlock-key-file': text,
        'passphrase-file': text,
        out: text,
        salvage: text,
        cluster: text,
        log: text,
        'show-content': flag,
        'no-lock': flag,
        json: flag,
        help: { ...flag, short: 'h' },
      },
      allowPositionals: true,
      tokens: true,
    })
    const optionNames = tokens.flatMap((token) => (token.kind === 'option' ? [token.name] : []))
    if (new Set(optionNames).size < optionNames.length) return null
    const { 'unlock-key-file': key, 'passphrase-file': passphrase, keys, out, salvage, json, help } = values
    if (key !== undefined && passphrase !== undefined) return null
    const asked = {
      keys,
      secret: secretSourceOf(key, passphrase),
      out,
      salvage,
      json,
      content: values['show-content'] ? ('shown' as const) : ('redacted' as const),
      lock: values['no-lock'] ? ('none' as const) : ('taken' as const),
      clusterId: values.cluster,
      logId: values.log,
    }
    return { asked, positionals, help }
  } catch {
    return null
  }
}

/** The limits of the cache of decrypted data keys. A key ring has two keys during a rotation. */
const MAX_KEYS = 2
const KEY_MAX_AGE_MS = 60 * 60 * 1000

/** Returns the key wrapper for the given secret. If the ring was locked with `anyOf`, the result uses `anyOf` too. */
async function wrapperFor(store: Pick<KeyStore, 'load'>, { secret, world }: Asked): Promise<KeyWrapper> {
  const wrapper = await openSecret(secret, world.input)
  const bytes = isClear(wrapper.id) ? null : await store.load()
  return bytes !== null && isAnyOf(decodeKeyring(bytes).wrapperId) ? anyOf([wrapper]) : wrapper
}

/** The tools only read the key ring, so its path may be a symbolic link. */
const keyStore = async (path: string): Promise<KeyStore> => fileKeyStore(await realpath(path).catch(() => path))

async function toolKeys(asked: Asked): Promise<ToolKeys> {
  const store = await keyStore(asked.keys ?? '')
  return {
    store,
    wrapper: await wrapperFor(store, asked),
    cache: dataKeyCache({ maxKeys: MAX_KEYS, maxAgeMs: KEY_MAX_AGE_MS, clock: systemClock }),
    random: systemRandom,
  }
}

/** Whether the key ring needs a secret, or is damaged. Returns false for a missing ring, which is reported later. */
async function isLocked({ load }: Pick<KeyStore, 'load'>): Promise<boolean> {
  try {
    const bytes = await load()
    return bytes !== null && !isClear(decodeKeyring(bytes).wrapperId)
  } catch (error) {
    if (error instanceof RaftLogError) return true
    throw error
  }
}

async function inspect(asked: Asked): Promise<LogExitCode> {
  const { directory, world, content, clusterId, logId, signal } = asked
  const ring = asked.keys === undefined ? null : await keyStore(asked.keys)
  // If the ring is locked and no secret is given, the unencrypted headers can still be shown.
  const showsOnlyHeaders = ring === null || (asked.secret.kind === 'none' && (await isLocked(ring)))
  const keys = showsOnlyHeaders ? {} : { keys: await toolKeys(asked) }
  const parts = { files: nodeFiles(directory), suite: nodeCipherSuite, content, clusterId, logId, signal }
  let code: LogExitCode = 0
  let hasLogFile = false
  for await (const seen of inspectLog({ ...parts, ...keys, ...(ring === null ? {} : { ring }) })) {
    if (seen.type === 'damage') code = 1
    hasLogFile ||= seen.type === 'file' && seen.kind !== 'unknown'
    await world.out(`${asked.json ? formatJson(seen) : formatInspected(seen)}\n`)
  }
  if (!hasLogFile) throw noLogHere()
  if (showsOnlyHeaders && (content === 'shown' || asked.secret.kind !== 'none')) {
    const cause = ring === null ? 'give the key ring with --keys' : 'the key ring is locked or damaged; see --help'
    world.err(`${NAME}: no entry was opened; ${cause}\n`)
  }
  return code
}

async function verify(asked: Asked): Promise<LogExitCode> {
  const { directory, world, clusterId, logId, lock, signal } = asked
  const keys = await toolKeys(asked)
  const parts = { files: nodeFiles(directory), suite: nodeCipherSuite, keys, lock, clusterId, logId, signal }
  const report = await verifyLog(parts)
  const lines = asked.json ? [formatJson(report)] : formatVerification(report)
  await world.out(lines.map((line) => `${line}\n`).join(''))
  return report.verdict === 'damaged' ? 1 : 0
}

const isComplete = ({ log, salvaged, lost, possiblyReplacedFrom }: RepairReport): boolean =>
  log !== null && salvaged.length + lost.length === 0 && possiblyReplacedFrom === null

async function repair(asked: Asked): Promise<LogExitCode> {
  // The defaults only satisfy the compiler: `runLogCommand` has checked that both directories are given.
  const { directory, out = '', salvage = '', world, clusterId, logId, lock, signal } = asked
  const keys = await toolKeys(asked)
  const report = await repairDirectory({ directory, out, salvage, keys, lock, clusterId, logId, signal })
  const lines = asked.json ? [formatJson(report)] : formatRepair(report)
  await world.out(lines.map((line) => `${line}\n`).join(''))
  return isComplete(report) ? 0 : 1
}
