import type {
  AutolockAnswer,
  BundleAnswer,
  CaAnswer,
  CrlAnswer,
  IssuerAnswer,
  StatusAnswer,
} from '../../contract/answers.ts'
import type { Condition } from '../../contract/condition.ts'
import { ClusterError } from '../../errors.ts'
import { formatDuration } from '../../system/duration.ts'
import { command, durationOf, type OperatorCommand } from '../flags/command.ts'
import { typedUnlockKey } from '../flags/unlock-key.ts'
import { conditionInWords } from '../output/condition-in-words.ts'
import { unpinnedNotice } from './node-commands.ts'

const KEY_PLACES = {
  elsewhere: 'with another manager',
  'external-ca': 'with an external ca',
  file: 'in a file of this manager',
  hsm: 'in an hsm',
  log: 'held by the managers',
} as const

function keyPlaceOf({ externalCa, rootKey }: CaAnswer): string {
  if (externalCa === null) return KEY_PLACES[rootKey]
  const { addresses, putOff } = externalCa
  const waiting = putOff.requests === 0 ? '' : `; ${putOff.requests} request(s) wait: ${putOff.code ?? 'not tried yet'}`
  return `outside, with ${addresses.join(', ')}${waiting}`
}

/** These error codes mean that the manager left its keys unchanged, or never got the request. */
const NOT_LOCKED_ANEW: ReadonlySet<string> = new Set([
  'ALREADY_LOCKED',
  'DATA_DIRECTORY_FOREIGN',
  'LOCKED',
  'MANAGER_NOT_RUNNING',
  'NOT_LOCKED',
  'STARTING',
  'UNLOCK_KEY_MALFORMED',
  'UNLOCK_KEY_UNSUPPORTED_VERSION',
  'USAGE',
])

/** The `status` command of `leastwise-orchestrator`. */
export const statusCommand = command<StatusAnswer & { readonly conditions?: readonly Condition[] }>({
  name: 'status',
  summary: 'say whether the manager is ready, locked, or read-only after a write that failed',
  // A locked manager knows only its state.
  show: ({ state, clusterId, nodeId, address, conditions = [] }, style) => {
    if (clusterId === '') return state
    // Scripts read the first words, so conditions come behind them.
    const head = `${state}  cluster ${clusterId}  node ${nodeId}  at ${address}${conditions.length === 0 ? '' : '  degraded'}`
    return [head, ...conditions.map((condition) => `! ${conditionInWords(condition, style)}`)].join('\n')
  },
})

export const clusterCommands: readonly OperatorCommand[] = [
  command<CaAnswer>({
    name: 'ca info',
    summary: 'show the root certificate, and how certificates are issued',
    pem: ['certificate'],
    show: (ca, { instant }) =>
      [
        `cluster       ${ca.clusterId}`,
        `root          ${ca.subject}`,
        `fingerprint   ${ca.fingerprint}`,
        `token digest  ${ca.trustDigest}`,
        `valid         ${instant(ca.notBefore)} to ${instant(ca.notAfter)}`,
        `certificates  ${formatDuration(ca.nodeCertificateLifetimeMs)}`,
        `autolock      ${ca.autolock ? 'on' : 'off'}`,
        `key           ${keyPlaceOf(ca)}`,
        `workers       signed for with ${ca.issueFrom === 'root' ? 'the root' : 'an intermediate of this manager'}`,
        '',
        ca.certificate.trimEnd(),
      ].join('\n'),
  }),
  command<readonly IssuerAnswer[]>({
    name: 'ca issuers',
    summary: 'list the managers that issue from an intermediate of their own',
    show: (issuers, { instant, list }) =>
      list(
        ['MANAGER', 'INTERMEDIATE', 'ENDS', 'WAITS SINCE'],
        issuers.map(({ manager, serial, notAfter, askedAt }) => [
          manager,
          serial ?? '-',
          notAfter === null ? '-' : instant(notAfter),
          askedAt === null ? '-' : instant(askedAt),
        ]),
        'No manager issues from an intermediate of its own.',
      ),
  }),
  command<BundleAnswer>({
    name: 'ca bundle',
    summary: "print the cluster's trust bundle in the format of SPIFFE",
    pem: ['bundle'],
    show: ({ bundle }) => bundle.trimEnd(),
  }),
  command<CrlAnswer>({
    name: 'cluster crl',
    usage: 'cluster crl [--valid 1d]',
    summary: 'print refused certificates as a CRL, for other software',
    options: { valid: { type: 'string' } },
    ask: (given) => ({ path: 'cluster/crl', body: { lifeMs: durationOf(given, 'valid') } }),
    pem: ['pem'],
    show: ({ pem }) => pem.trimEnd(),
  }),
  command<AutolockAnswer>({
    name: 'autolock',
    usage: 'autolock on|rotate|off',
    summary: "encrypt the manager's keys with an unlock key that it does not keep; on and rotate show the key only now",
    positionals: 1,
    ask: async (given) => {
      const mode = given.positionals[0]
      if (mode !== 'on' && mode !== 'off' && mode !== 'rotate')
        throw new ClusterError('USAGE', 'autolock takes on, rotate or off')
      if (mode === 'off') return { path: 'autolock/off' }
      // The command creates the key, not the manager. If the manager crashed before it answered, the key to its data
      // would otherwise be lost.
      const [{ createUnlockKey, formatUnlockKey }, { systemRandom }] = await Promise.all([
        import('@leastwise/tokens'),
        import('@leastwise/tokens/node'),
      ])
      using key = createUnlockKey(systemRandom)
      return { path: `autolock/${mode}`, body: { unlockKey: formatUnlockKey(key) } }
    },
    notice: unpinnedNotice,
    showUnsure: ({ body }, code) => {
      const made =
        body instanceof Uint8Array ? null : ((body as { readonly unlockKey?: string } | undefined)?.unlockKey ?? null)
      return made === null || (code !== null && NOT_LOCKED_ANEW.has(code))
        ? null
        : `${made}\n\nThe manager may have taken this unlock key before that: keep it until ca info and a restart show whether it did.`
    },
    show: (lock, style) =>
      lock.unlockKey === undefined
        ? 'autolock is off'
        : `${lock.unlockKey}\n\nAfter a restart the manager stays locked until it gets this key (${style.command} unlock).\nIt is not stored anywhere: keep it safe. This is the only time that it is shown.${
            lock.oldKeyStays === undefined
              ? ''
              : `\n\nThe former keys could not be replaced completely yet (${lock.oldKeyStays}). The manager tries again, and reports it in its events.`
          }`,
  }),
  command<StatusAnswer>({
    name: 'unlock',
    usage: 'unlock < UNLOCK-KEY',
    summary: 'give a locked manager its unlock key, on standard input',
    ask: async (_given, readInput) => ({ path: 'unlock', body: await typedUnlockKey(readInput) }),
    show: (status) => `unlocked, ${status.state}`,
  }),
]
