import { unsetUnlockKeyError } from '@leastwise/base/node/unlock-key.ts'
import {
  type Address,
  ClusterError,
  extractCredential,
  type IssueFrom,
  parseAddress,
  parseHostAndPort,
  parseManagerUrl,
  parsePrivateKeyFile,
} from '@leastwise/contract'
import { parseTrustDomain, type TrustDomain } from '@leastwise/identity/certificate/names/spiffe-id.ts'
import type { Anchoring } from '@leastwise/log/anchor/anchoring.ts'
import { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { SuppliedCa } from '../ca/root/new-root.ts'
import type { ExternalRootKeyLocation } from '../ca/root/root-place.ts'
import type { SourcesByName } from '../secrets/sources/external-sources.ts'
import { parseIssuerUrl } from '../tasks/identities/discovery.ts'
import { parseAdvertisedAddress } from './advertised.ts'
import type { AnyManagerOptions } from './manager-options.ts'
import { isReplicaLog } from './replica-log.ts'
import { type ReplicaSettings, resolveReplicaOptions } from './replica-settings.ts'
import type { SharedLog } from './shared-log.ts'

/**
 * The resolved settings of a manager, from a program or from the command line. Options that need no conversion are
 * passed on unchanged.
 */
export type ManagerSettings = ParsedManagerSettings &
  Omit<AnyManagerOptions, keyof ParsedManagerSettings | 'log' | 'managers' | 'token'>

/** The settings that are parsed, have a default, or differ between a program and the command line. */
interface ParsedManagerSettings {
  /** The address to listen on; null for a manager without a port of its own. */
  readonly listen: Address | null
  /** The address for remote operators; null for none. */
  readonly operatorListen: Address | null
  /** The address to advertise. If null, the manager advertises the address on which it listens. */
  readonly advertise: Address | null
  /** The shared log; null if the log is in the data directory. */
  readonly shared: SharedLog | null
  /** The settings of a replica; null for a manager with a key file. */
  readonly replicas: ReplicaSettings | null
  /** The rollback anchor, which records the position of the log in the data directory; null for none. */
  readonly anchoring: Anchoring | null
  /** The location of the root key; null if the key is in the log. */
  readonly root: ExternalRootKeyLocation | null
  /** The operator's own CA for a new cluster. If null, a new root is created. */
  readonly ownCa: SuppliedCa | null
  readonly issueFrom: IssueFrom
  /** The external stores of secrets, by name. */
  readonly sources: SourcesByName
  readonly trustDomain: TrustDomain | null
  /** The settings for joining a cluster. If null, the first start founds a new cluster. */
  readonly join: ManagerJoinSettings | null
  /**
   * Returns the unlock key, or null to open the manager without one. If the result is `'wait'`, the manager stays
   * locked until an operator supplies the key. The function is called as soon as the manager's stored state exists.
   */
  readonly unlockKey: (isLocked: boolean) => Uint8Array | 'wait' | null
  /** Returns the unlock key with which the first start locks the manager, or null to leave the manager unlocked. */
  readonly firstUnlockKey: () => Uint8Array | null
  /** Stops the start, or the running manager. */
  readonly signal: AbortSignal
}

/** The managers of an existing cluster, and the token for joining it as a manager. */
export interface ManagerJoinSettings {
  readonly managers: readonly Address[]
  readonly token: (need?: 'optional') => string
}

const toBytes = (key: string | Uint8Array): Uint8Array =>
  typeof key === 'string' ? new TextEncoder().encode(key) : key

function checkUnlockKeyOption(isLocked: boolean, unlockKey: AnyManagerOptions['unlockKey']): Uint8Array | null {
  if (isLocked && unlockKey === undefined)
    throw new RaftLogError('KEYS_LOCKED', 'the manager is locked; give its unlock key')
  if (!isLocked && unlockKey !== undefined)
    throw new ClusterError(
      'NOT_LOCKED',
      "the manager is not locked, so the root's key was stored unencrypted, unless you keep it elsewhere; open it without an unlock key, then lock it, and rotate the root if others could read its disk",
    )
  const [key] = [unlockKey].flat()
  return key === undefined ? null : toBytes(extractCredential('unlock key', key))
}

function parseJoinSettings(
  managers: readonly string[] | undefined,
  token: string | undefined,
): ManagerJoinSettings | null {
  if (managers === undefined && token === undefined) return null
  // If the addresses or the token were missing, the manager would found a separate cluster by mistake.
  if (managers === undefined || managers.length === 0)
    throw new TypeError(
      "openManager: managers is missing or empty; give the addresses of managers to join, such as ['HOST:PORT'], or leave the token out",
    )
  return {
    managers: managers.map(parseAddress),
    token: () => {
      if (token === undefined)
        throw new ClusterError('TOKEN_NEEDED', 'this manager has not joined yet; give it a join token')
      return extractCredential('join token', token)
    },
  }
}

/**
 * Parses a manager's options and fills in the defaults. The command line, `openManager` and the testbed all use this
 * function.
 */
export function resolveManagerOptions(options: AnyManagerOptions): ManagerSettings {
  const { log = null, managers, token, ownCa, unlockKey, advertise, operatorListen, trustDomain, ...given } = options
  const expose = given[dangerouslyExposeManagerToTheInternet]
  const reach = expose === undefined ? {} : { [dangerouslyExposeManagerToTheInternet]: expose }
  return {
    ...given,
    ...(given.clusterId === undefined ? {} : { clusterId: given.clusterId.trim() }),
    listen:
      given.listen === undefined || given.listen === 'none' ? null : { ...parseHostAndPort(given.listen), ...reach },
    ...(given.url === undefined ? {} : { url: parseManagerUrl(given.url) }),
    operatorListen: operatorListen === undefined ? null : { ...parseHostAndPort(operatorListen), ...reach },
    advertise: advertise === undefined ? null : parseAdvertisedAddress(advertise),
    replicas: resolveReplicaOptions(options),
    anchoring: log !== null && 'anchor' in log ? log : null,
    shared: log === null || 'anchor' in log || isReplicaLog(log) ? null : log,
    root: given.root ?? null,
    ownCa:
      ownCa === undefined
        ? null
        : {
            certificates: ownCa.certificates,
            privateKey: parsePrivateKeyFile(toBytes(ownCa.privateKey), 'ownCa.privateKey'),
          },
    issueFrom: given.issueFrom ?? 'root',
    trustDomain: trustDomain === undefined ? null : parseTrustDomain(trustDomain),
    ...(given.issuer === undefined ? {} : { issuer: parseIssuerUrl(given.issuer) }),
    sources: given.sources ?? {},
    join: parseJoinSettings(managers, token),
    unlockKey: (isLocked) => checkUnlockKeyOption(isLocked, unlockKey),
    firstUnlockKey: () => {
      if (unlockKey === undefined && 'unlockKey' in options) throw unsetUnlockKeyError('openManager')
      return checkUnlockKeyOption(unlockKey !== undefined, unlockKey)
    },
    signal: given.signal ?? new AbortController().signal,
  }
}
