import { dangerouslyExposeManagerToTheInternet } from '@leastwise/identity/node'
import type { CommandName } from '../../contract/command-name.ts'
import { ClusterError } from '../../errors.ts'
import { ROOT_KEY_FILE } from '../../manager/ca/root/root-key-file.ts'
import { fileRoot, hsmRoot, type RootPlace } from '../../manager/ca/root/root-place.ts'
import { usingEtcd } from '../../manager/log/etcd/etcd-client.ts'
import { parseAdvertised } from '../../manager/server/advertised.ts'
import { connectionLimits } from '../../manager/server/connection-limits.ts'
import { etcdLog } from '../../manager/startup/etcd-log.ts'
import { isFounded } from '../../manager/startup/found.ts'
import { startManager } from '../../manager/startup/start-manager.ts'
import { type Address, parseAddress } from '../../system/address.ts'
import { anchorOptions, anchorSettings } from '../flags/anchor-flags.ts'
import { countOf, type Given, misfit, textOf } from '../flags/command.ts'
import { etcdOptions, etcdSettings } from '../flags/etcd-flags.ts'
import { externalCaOptions, externalCaSettings, FOR_NEXT_ROOT } from '../flags/external-ca-flags.ts'
import { hsmOptions, hsmSettings } from '../flags/hsm-flags.ts'
import { ISSUE_FROM, issueFromIn, TRUST_DOMAIN, trustDomainIn } from '../flags/issuing-flags.ts'
import { ownCaOf, ownCaOptions } from '../flags/own-ca-flags.ts'
import { SECRET_SOURCE, sourcesIn } from '../flags/source-flags.ts'
import { tokenFrom } from '../flags/token-flags.ts'
import { afterFounding, whileLocked } from '../help/next-steps.ts'
import { announcer } from '../output/announce.ts'

const EXPOSE = 'dangerously-expose-manager-to-the-internet'

const string = { type: 'string' } as const
const boolean = { type: 'boolean' } as const

export const managerOptions = {
  data: string,
  listen: string,
  'operator-listen': string,
  advertise: string,
  [EXPOSE]: boolean,
  [FOR_NEXT_ROOT]: boolean,
  [ISSUE_FROM]: string,
  [ROOT_KEY_FILE]: string,
  [TRUST_DOMAIN]: string,
  'max-connections': string,
  'max-connections-per-address': string,
  'trust-public': string,
  'network-keys': boolean,
  [SECRET_SOURCE]: { type: 'string', multiple: true } as const,
  ...Object.fromEntries(
    [...ownCaOptions, ...hsmOptions, ...etcdOptions, ...anchorOptions, ...externalCaOptions].map(
      (option) => [option, string] as const,
    ),
  ),
  join: string,
  token: string,
  'token-file': string,
  json: boolean,
}

const exposed = (address: Address, expose: boolean): Address =>
  expose ? { ...address, [dangerouslyExposeManagerToTheInternet]: true } : address

/** Returns where the command line puts the root key; null for the managers' log. */
function rootPlaceIn(given: Given): RootPlace | null {
  const externalCa = externalCaSettings(given)
  const hsm = hsmSettings(given)
  const file = textOf(given, ROOT_KEY_FILE) ?? null
  if ([hsm, externalCa, file].filter((place) => place !== null).length > 1)
    throw new ClusterError(
      'USAGE',
      'the key of the root can be in an HSM, in a file, or with an external CA; give the options of one of them',
    )
  if (externalCa !== null) return { kind: 'external-ca', settings: externalCa }
  if (hsm !== null) return hsmRoot(hsm)
  return file === null ? null : fileRoot(file)
}

/** Runs a manager until it is told to stop. */
export async function runManager(given: Given, command: CommandName): Promise<number> {
  const directory = textOf(given, 'data')
  const listenText = textOf(given, 'listen')
  if (directory === undefined || listenText === undefined || given.positionals.length > 0) {
    throw new ClusterError(
      'USAGE',
      `${misfit(given, ['data', 'listen'])}usage: ${command} manager --data DIR --listen HOST:PORT [--advertise HOST:PORT] [--engine etcd ...]; see ${command} help`,
    )
  }
  const listen = exposed(parseAddress(listenText), given.options[EXPOSE] === true)
  const operatorsText = textOf(given, 'operator-listen')
  const operatorListen =
    operatorsText === undefined ? null : exposed(parseAddress(operatorsText), given.options[EXPOSE] === true)
  const etcd = etcdSettings(given, command)
  const anchoring = anchorSettings(given)
  const issueFrom = issueFromIn(given)
  const trustDomain = trustDomainIn(given)
  const root = rootPlaceIn(given)
  const sources = sourcesIn(given)
  if (issueFrom === 'intermediate' && root?.kind === 'external-ca')
    throw new ClusterError(
      'USAGE',
      'an external CA cannot make the intermediate of a manager; leave --issue-from out, or keep the key of the root in an HSM or a file',
    )
  const limits = connectionLimits({
    maxConnections: countOf(given, 'max-connections') ?? undefined,
    maxConnectionsPerAddress: countOf(given, 'max-connections-per-address') ?? undefined,
  })
  const join = textOf(given, 'join')
  // Without `--join` the manager would ignore the token and found its own cluster.
  if (
    join === undefined &&
    !isFounded(directory) &&
    (given.options['token'] ?? given.options['token-file']) !== undefined
  )
    throw new ClusterError('USAGE', '--join is missing; give the address of a manager, or leave the join token out')
  const ownCa = ownCaOf(given)
  const isElsewhere = root !== null && !(root.kind === 'external-ca' && root.settings.forNextRoot === true)
  if (ownCa !== null && (isElsewhere || isFounded(directory) || join !== undefined))
    throw new ClusterError(
      'USAGE',
      '--ca-cert and --ca-key are for a new cluster that keeps its key in the log; for this one, give them to root rotate',
    )
  const advertise = textOf(given, 'advertise')
  const print = announcer(given.options['json'] === true, command)
  const stop = new AbortController()
  const halt = (): void => {
    stop.abort()
  }
  process.on('SIGTERM', halt)
  process.on('SIGINT', halt)
  const isNew = !isFounded(directory)
  const manager = await startManager({
    ...{ directory, listen, operatorListen, anchoring, root, ownCa, issueFrom, trustDomain, limits },
    advertise: advertise === undefined ? null : parseAdvertised(advertise),
    trustPublic: textOf(given, 'trust-public') ?? null,
    networkKeys: given.options['network-keys'] === true,
    sources,
    shared: etcd === null ? null : usingEtcd(() => etcdLog(etcd)),
    join:
      join === undefined
        ? null
        : { managers: join.split(',').map(parseAddress), token: (need) => tokenFrom(given, need) },
    tokensFor: command === 'leastwise' ? [] : ['worker', 'manager'],
    onToken: ({ role, token }) => {
      print({ event: 'join-token', role, token })
    },
    onEvent: print,
    unlockKey: (isLocked) => (isLocked ? 'wait' : null),
    command,
    signal: stop.signal,
  })
  if (command === 'leastwise' && given.options['json'] !== true) {
    if (manager.serving() === null) process.stdout.write(whileLocked(directory))
    else if (isNew && join === undefined) process.stdout.write(afterFounding(directory))
  }
  const failure = await manager.ended
  if (failure !== null) throw failure
  print({ event: 'stopped' })
  return 0
}
