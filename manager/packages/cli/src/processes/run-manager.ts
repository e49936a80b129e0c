import { ClusterError, parseHostAndPort } from '@leastwise/contract'
import {
  connectOrThrowUsageError,
  type ExternalRootKeyLocation,
  etcdLog,
  fileRoot,
  hasClusterState,
  hsmRoot,
  type ManagerSettings,
  ROOT_KEY_FILE_FLAG,
  resolveManagerOptions,
  startManager,
} from '@leastwise/manager'
import { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import { readExternalCaFlags } from '../flags/ca/external-ca-flags.ts'
import { readHsmFlags } from '../flags/ca/hsm-flags.ts'
import { readIssueFromFlag, readTrustDomainFlag } from '../flags/ca/issuing-flags.ts'
import { readSuppliedCaFlags } from '../flags/ca/own-ca-flags.ts'
import { describeUsageProblem, type ParsedArguments, readListOption, readStringOption } from '../flags/command.ts'
import { readOptionsFromFlags, toParserOptions } from '../flags/flag-table.ts'
import { describeIgnoredUnlockKey, readUnlockKeyFileFlag } from '../flags/input/unlock-key-file.ts'
import { readJoinToken } from '../flags/joining/token-flags.ts'
import { managerFlags } from '../flags/process-flags.ts'
import { readSecretSourceFlags } from '../flags/source-flags.ts'
import { readRollbackAnchorFlags } from '../flags/stores/anchor-flags.ts'
import { readEtcdFlags } from '../flags/stores/etcd-flags.ts'
import { readPostgresFlags } from '../flags/stores/postgres-flags.ts'
import { formatLockedManagerHint, formatNewClusterHint } from '../help/next-steps.ts'
import { createEventPrinter } from '../output/event-lines.ts'
import { limitYoungGeneration } from './young-generation.ts'

export const managerOptions = toParserOptions(managerFlags)

/** Reads from the flags where the root key is stored. Null means that the key is in the managers' log. */
function readRootKeyLocationFlags(given: ParsedArguments): ExternalRootKeyLocation | null {
  const externalCa = readExternalCaFlags(given)
  const hsm = readHsmFlags(given)
  const file = readStringOption(given, ROOT_KEY_FILE_FLAG) ?? null
  if ([hsm, externalCa, file].filter((place) => place !== null).length > 1)
    throw new ClusterError(
      'USAGE',
      'the key of the root can be in an HSM, in a file, or with an external CA; give the options of one of them',
    )
  if (externalCa !== null) return { kind: 'external-ca', settings: externalCa }
  if (hsm !== null) return hsmRoot(hsm)
  return file === null ? null : fileRoot(file)
}

/** Turns the flags into the options of `openManager`, and resolves them as `openManager` does. */
function readManagerSettings(given: ParsedArguments): ManagerSettings {
  const directory = readStringOption(given, 'data')
  const listen = readStringOption(given, 'listen')
  if (directory === undefined || listen === undefined || given.positionals.length > 0) {
    throw new ClusterError(
      'USAGE',
      `${describeUsageProblem(given, ['data', 'listen'])}usage: leastwise manager --data DIR --listen HOST:PORT [--advertise HOST:PORT] [--engine etcd ...]; see leastwise help`,
    )
  }
  // The addresses are validated first, so that an invalid address is reported before any file is read.
  for (const address of [listen, ...readListOption(given, 'operator-listen')]) parseHostAndPort(address)
  const locking = readUnlockKeyFileFlag(given)
  const etcd = readEtcdFlags(given)
  const replica = given.options['postgres'] === true ? readPostgresFlags(given) : null
  const anchoring = replica === null ? readRollbackAnchorFlags(given) : null
  const issueFrom = readIssueFromFlag(given)
  const trustDomain = readTrustDomainFlag(given)
  const root = readRootKeyLocationFlags(given)
  const sources = readSecretSourceFlags(given)
  if (issueFrom === 'intermediate' && root?.kind === 'external-ca')
    throw new ClusterError(
      'USAGE',
      'an external CA cannot make the intermediate of a manager; leave --issue-from out, or keep the key of the root in an HSM or a file',
    )
  const plain = readOptionsFromFlags(managerFlags, given)
  const join = readStringOption(given, 'join')
  // A token without `--join` is refused, because the manager would ignore the token and create a new cluster.
  if (
    join === undefined &&
    !hasClusterState(directory) &&
    (given.options['token'] ?? given.options['token-file']) !== undefined
  )
    throw new ClusterError('USAGE', '--join is missing; give the address of a manager, or leave the join token out')
  const ownCa = readSuppliedCaFlags(given)
  const isElsewhere = root !== null && !(root.kind === 'external-ca' && root.settings.forNextRoot === true)
  if (ownCa !== null && (isElsewhere || hasClusterState(directory) || join !== undefined))
    throw new ClusterError(
      'USAGE',
      '--ca-cert and --ca-key are for a new cluster that keeps its key in the log; for this one, give them to root rotate',
    )
  const log = etcd === null ? anchoring : connectOrThrowUsageError(() => etcdLog(etcd))
  const [first, ...others] = join?.split(',') ?? []
  const isExposed = given.options['dangerously-expose-manager-to-the-internet'] === true
  const settings = resolveManagerOptions({
    ...plain,
    directory,
    listen,
    issueFrom,
    sources,
    ...(log === null ? {} : { log }),
    ...locking,
    ...replica,
    ...(root === null ? {} : { root }),
    ...(trustDomain === null ? {} : { trustDomain }),
    ...(first === undefined ? {} : { managers: [first, ...others] }),
    ...(isExposed ? { [dangerouslyExposeManagerToTheInternet]: true } : {}),
  })
  // The token's file is read only when the token is needed. A missing `--ca-key` is reported only when a new cluster is
  // created.
  return {
    ...settings,
    ...(locking.unlockKey === undefined ? { unlockKey: (isLocked: boolean) => (isLocked ? 'wait' : null) } : {}),
    ownCa,
    join: settings.join && { ...settings.join, token: (need) => readJoinToken(given, need) },
  }
}

/** Runs a manager until it is told to stop. */
export async function runManager(given: ParsedArguments): Promise<number> {
  const settings = readManagerSettings(given)
  const { directory = '' } = settings
  using print = createEventPrinter(given.options['json'] === true)
  const stop = new AbortController()
  const halt = (): void => {
    stop.abort()
  }
  process.on('SIGTERM', halt)
  process.on('SIGINT', halt)
  limitYoungGeneration()
  const isNew = settings.replicas === null && !hasClusterState(directory)
  const manager = await startManager({
    ...settings,
    onEvent: print,
    signal: stop.signal,
  }).catch((error: unknown) => {
    // The command was stopped during its start. The manager has a signal of its own, with another reason.
    if (stop.signal.aborted && error instanceof Error && error.name === 'AbortError') return null
    throw error
  })
  if (manager !== null && given.options['json'] !== true) {
    if (manager.serving() === null) process.stdout.write(formatLockedManagerHint(directory))
    else if (isNew && settings.join === null) process.stdout.write(formatNewClusterHint(directory))
  }
  const warning = describeIgnoredUnlockKey(given)
  if (warning !== null) process.stderr.write(`leastwise: warning: ${warning}\n`)
  const failure = (await manager?.ended) ?? null
  if (failure !== null) throw failure
  print({ event: 'stopped' })
  return 0
}
