import {
  type AutolockAnswer,
  type CaAnswer,
  ClusterError,
  formatDuration,
  listIssuers,
  readBundle,
  readCa,
  rotateAutolock,
  signCrl,
  startAutolock,
  stopAutolock,
  unlockManager,
} from '@leastwise/contract'
import type { OperatorCommand, ParsedArguments } from '../flags/command.ts'
import { readUnlockKey } from '../flags/input/unlock-key.ts'
import { buildRequest, defineCommand } from './define-command.ts'
import { formatPinnedKeyReplacedNotice } from './nodes/node-commands.ts'
import { formatWarning } from './overview-command.ts'

const ROOT_KEY_LOCATION_TEXTS = {
  elsewhere: 'with another manager',
  'external-ca': 'with an external ca',
  file: 'in a file of this manager',
  hsm: 'in an hsm',
  log: 'held by the managers',
} as const

function describeRootKeyLocation({ externalCa, rootKey }: CaAnswer): string {
  if (externalCa === null) return ROOT_KEY_LOCATION_TEXTS[rootKey]
  const { addresses, putOff } = externalCa
  const waiting = putOff.requests === 0 ? '' : `; ${putOff.requests} request(s) wait: ${putOff.code ?? 'not tried yet'}`
  return `outside, with ${addresses.join(', ')}${waiting}`
}

/** These error codes mean that the manager left its keys unchanged, or never got the request. */
const KEYS_UNCHANGED_ERROR_CODES: ReadonlySet<string> = new Set([
  'ALREADY_LOCKED',
  'DATA_DIRECTORY_FOREIGN',
  'LOCKED',
  'MANAGER_NOT_RUNNING',
  'NOT_LOCKED',
  'REPLICA_LACKS_KEY',
  'STARTING',
  'UNLOCK_KEY_MALFORMED',
  'UNLOCK_KEY_UNSUPPORTED_VERSION',
  'USAGE',
])

/** The module loads lazily, since most commands do not need it. */
const createUnlockKeyText = async (): Promise<string> =>
  (await import('@leastwise/base/node/unlock-key.ts')).generateUnlockKey()

const OLD_KEY_NOTICE =
  'Older backups open only with the old key. Keep that key as long as you keep them, and make a new backup.'

function formatAutolockNotice(answer: AutolockAnswer, given: ParsedArguments): string | null {
  const lines = [
    given.positionals[0] === 'rotate' && answer.unlockKey !== undefined ? OLD_KEY_NOTICE : [],
    formatPinnedKeyReplacedNotice(answer) ?? [],
    (answer.warnings ?? []).map((warning) => formatWarning(warning, 0)),
  ].flat()
  return lines.length === 0 ? null : lines.join('\n')
}

const formatKeptKeys = ({ oldKeyStays }: AutolockAnswer, remedy: string): string =>
  oldKeyStays === undefined
    ? ''
    : `\n\nThe former keys could not be replaced completely yet (${oldKeyStays}). ${remedy}`

function formatAutolock(answer: AutolockAnswer): string {
  if (!answer.autolock) return 'autolock is off'
  return (
    answer.unlockKey ??
    `The first key in LEASTWISE_UNLOCK_KEY is now the only one that opens the database. Roll it out alone.\nOlder dumps and backups still open with the old key, and need it.${formatKeptKeys(answer, 'Run the command again.')}`
  )
}

const describeNewUnlockKey = (answer: AutolockAnswer): string | null =>
  answer.unlockKey === undefined
    ? null
    : `After a restart the manager stays locked until it gets this key (leastwise unlock).\nIt is not stored anywhere: keep it safe. This is the only time that it is shown.${formatKeptKeys(answer, 'The manager tries again, and reports it in its events.')}`

export const clusterCommands: readonly OperatorCommand[] = [
  defineCommand(readCa, {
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
        `key           ${describeRootKeyLocation(ca)}`,
        `workers       signed for with ${ca.issueFrom === 'root' ? 'the root' : 'an intermediate of this manager'}`,
        '',
        ca.certificate.trimEnd(),
      ].join('\n'),
  }),
  defineCommand(listIssuers, {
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
  defineCommand(readBundle, {
    name: 'ca bundle',
    summary: "print the cluster's trust bundle in the format of SPIFFE",
    pem: ['bundle'],
    show: ({ bundle }) => bundle.trimEnd(),
  }),
  defineCommand(signCrl, {
    name: 'cluster crl',
    summary: 'print revoked certificates as a CRL, for other software',
    pem: ['pem'],
    show: ({ pem }) => pem.trimEnd(),
  }),
  // This command must come before `autolock`, because the first command whose name matches is run.
  defineCommand(startAutolock, {
    name: 'autolock new-key',
    usage: 'autolock new-key',
    summary: 'print a new unlock key for manager --unlock-key-file; needs no manager',
    isLocal: true,
    ask: () => ({
      async *parts() {
        yield { unlockKey: await createUnlockKeyText() }
      },
    }),
    show: ({ unlockKey = '' }) => unlockKey,
  }),
  defineCommand(startAutolock, {
    name: 'autolock',
    usage: 'autolock on|rotate|off',
    summary:
      "encrypt the manager's keys with an unlock key (KEK) that it does not store; on and rotate show the key only now",
    positionals: 1,
    ask: async (_input, { given }) => {
      const mode = given.positionals[0]
      if (mode !== 'on' && mode !== 'off' && mode !== 'rotate')
        throw new ClusterError('USAGE', 'autolock takes on, rotate or off')
      if (mode === 'off') return buildRequest(stopAutolock, {})
      if (mode === 'rotate' && given.options['postgres'] === true) {
        const { rotateReplicaKey } = await import('../rotate-replica-key.ts')
        return { parts: (target) => rotateReplicaKey(given, target) }
      }
      // This command creates the unlock key. If the manager created the key, the key could be lost: the manager could
      // crash after storing the key and before answering.
      return buildRequest(mode === 'on' ? startAutolock : rotateAutolock, { unlockKey: await createUnlockKeyText() })
    },
    notice: formatAutolockNotice,
    showUnsure: ({ body }, code) => {
      const made =
        body instanceof Uint8Array ? null : ((body as { readonly unlockKey?: string } | undefined)?.unlockKey ?? null)
      return made === null || (code !== null && KEYS_UNCHANGED_ERROR_CODES.has(code))
        ? null
        : `${made}\n\nThe manager may have taken this unlock key before that: keep it until ca info and a restart show whether it did.`
    },
    show: formatAutolock,
    advice: describeNewUnlockKey,
  }),
  defineCommand(unlockManager, {
    name: 'unlock',
    usage: 'unlock < UNLOCK-KEY',
    summary: 'give a locked manager its unlock key, on standard input',
    ask: async (_input, { readInput }) => buildRequest(unlockManager, { unlockKey: await readUnlockKey(readInput) }),
    show: (status) => `unlocked, ${status.state}`,
  }),
]
