import type { Reach, SecretVersion } from '@leastwise/secrets'
import type { SecretAnswer, VersionHolders } from '../../contract/answers.ts'
import type { Condition } from '../../contract/condition.ts'
import { ClusterError } from '../../errors.ts'
import { command, durationOf, filterOption, listCall, listOf, type OperatorCommand, textOf } from '../flags/command.ts'
import { conditionInWords } from '../output/condition-in-words.ts'
import { facts, table } from '../output/table.ts'

/** One byte over the largest secret, so that the manager is the one to refuse it. */
const MAX_INPUT_BYTES = 512_000

function parseLabels(labels: readonly string[]): Record<string, string> {
  const pairs = labels.map((label) => {
    const at = label.indexOf('=')
    if (at < 1) throw new ClusterError('USAGE', 'write a label as KEY=VALUE')
    return [label.slice(0, at), label.slice(at + 1)] as const
  })
  if (new Set(pairs.map(([key]) => key)).size < pairs.length)
    throw new ClusterError('USAGE', 'two labels have the same key; give each key once')
  return Object.fromEntries(pairs)
}

/** Describes which tasks may get a secret. */
const inWords = ({ zones, services }: Reach): string =>
  [zones && `zone ${zones.join(', ')}`, services && `service ${services.join(', ')}`].filter(Boolean).join('; ') || '-'

function numberOf(given: string, of: string): number {
  if (!/^\d{1,9}$/.test(given)) throw new ClusterError('USAGE', `${of} has to be a whole number from 0 up`)
  return Number(given)
}

const showVersion = ({ id, name, valueVersion }: SecretAnswer): string => `${id}  ${name}  version ${valueVersion}`

const SOME = 3

/** Managers of earlier releases do not report the holders. */
const holdersTable = (versions: readonly VersionHolders[]): string =>
  table(
    ['VERSION', 'STATE', 'TASKS', 'HAVE IT', 'TOOK IT UP', 'HELD BY'],
    versions.map(({ valueVersion, state, granted, held, taken }) => [
      String(valueVersion),
      state,
      ...[granted, held, taken].map(({ length }) => String(length)),
      `${held.slice(0, SOME).join(', ') || '-'}${held.length > SOME ? ', ...' : ''}`,
    ]),
  )

export const secretCommands: readonly OperatorCommand[] = [
  command<SecretAnswer & { readonly keptLimits?: true }>({
    name: 'secret create',
    usage:
      'secret create NAME [--label KEY=VALUE ...] [--zone ZONE ...] [--service SERVICE ...] [--replace] [--from SOURCE:PATH | < VALUE]',
    summary: 'keep a secret; its value is standard input, byte for byte',
    options: {
      label: { type: 'string', multiple: true },
      zone: { type: 'string', multiple: true },
      service: { type: 'string', multiple: true },
      replace: { type: 'boolean' },
      from: { type: 'string' },
    },
    positionals: 1,
    ask: async (given, readInput) => {
      const from = textOf(given, 'from')
      const [zones, services] = [listOf(given, 'zone'), listOf(given, 'service')]
      return {
        path: 'secret/create',
        query: {
          name: given.positionals[0] ?? '',
          labels: JSON.stringify(parseLabels(listOf(given, 'label'))),
          ...(zones.length === 0 ? {} : { zone: zones.join(',') }),
          ...(services.length === 0 ? {} : { service: services.join(',') }),
          ...(given.options['replace'] === true ? { replace: 'true' } : {}),
          ...(from === undefined ? {} : { from }),
        },
        body: from === undefined ? await readInput(MAX_INPUT_BYTES) : new Uint8Array(0),
      }
    },
    show: (secret) => `${secret.id}  ${secret.name}  ${secret.sizeBytes} bytes`,
    notice: (secret) =>
      secret.keptLimits === true
        ? `the secret stays limited to ${inWords(secret)}; to lift a limit, remove the secret and create it`
        : null,
  }),
  command<SecretAnswer>({
    name: 'secret update',
    usage: 'secret update NAME|ID [--keep N] [--expires-in 30d] < VALUE',
    summary: 'change the value of a secret while tasks use it; the new one is standard input, byte for byte',
    options: { keep: { type: 'string' }, 'expires-in': { type: 'string' } },
    positionals: 1,
    ask: async (given, readInput) => {
      const [keep, expiresInMs] = [textOf(given, 'keep'), durationOf(given, 'expires-in')]
      return {
        path: 'secret/update',
        query: {
          secret: given.positionals[0] ?? '',
          ...(keep === undefined ? {} : { keep: String(numberOf(keep, '--keep')) }),
          ...(expiresInMs === null ? {} : { expiresInMs: String(expiresInMs) }),
        },
        body: await readInput(MAX_INPUT_BYTES),
      }
    },
    show: showVersion,
  }),
  command<SecretAnswer>({
    name: 'secret rollback',
    usage: 'secret rollback NAME|ID [--to VERSION]',
    summary: 'give tasks the former value of a secret again, or that of another version; it becomes a new version',
    options: { to: { type: 'string' } },
    positionals: 1,
    ask: (given) => {
      const to = textOf(given, 'to')
      return {
        path: 'secret/rollback',
        body: { secret: given.positionals[0], ...(to === undefined ? {} : { to: numberOf(to, '--to') }) },
      }
    },
    show: showVersion,
  }),
  command<SecretAnswer>({
    name: 'secret retire',
    usage: 'secret retire NAME|ID VERSION',
    summary: 'erase the value of a former version for good',
    positionals: 2,
    ask: (given) => ({
      path: 'secret/retire',
      body: { secret: given.positionals[0], version: numberOf(given.positionals[1] ?? '', 'the version') },
    }),
    show: showVersion,
  }),
  command<readonly SecretVersion[]>({
    name: 'secret versions',
    usage: 'secret versions NAME|ID',
    summary: 'list the versions of a secret, the newest first, never their values',
    argument: 'secret',
    show: (versions, { instant, list }) =>
      list(
        ['VERSION', 'STATE', 'BYTES', 'CREATED', 'FROM', 'EXPIRES', 'RETIRED'],
        versions.map(({ valueVersion, state, sizeBytes, createdAt, from, expiresAt, retiredAt }) => [
          String(valueVersion),
          state,
          String(sizeBytes),
          instant(createdAt),
          from === undefined ? '-' : String(from),
          expiresAt === undefined ? '-' : instant(expiresAt),
          retiredAt === undefined ? '-' : instant(retiredAt),
        ]),
        '',
      ),
  }),
  command<readonly SecretAnswer[]>({
    name: 'secret ls',
    usage: 'secret ls [--filter id|label|name|service|zone=VALUE ...]',
    options: filterOption,
    summary: 'list secrets, never their values',
    ask: (given) => listCall('secret/ls', given),
    show: (secrets, { instant, list }) =>
      list(
        ['ID', 'NAME', 'BYTES', 'CREATED', 'USED BY', 'ONLY FOR'],
        secrets.map((secret) => [
          secret.id,
          secret.name,
          String(secret.sizeBytes),
          instant(secret.createdAt),
          String(secret.users.length),
          inWords(secret),
        ]),
        'There are no secrets. To keep one: leastwise secret create NAME < FILE',
      ),
  }),
  command<SecretAnswer & { readonly versions?: readonly VersionHolders[]; readonly conditions?: readonly Condition[] }>(
    {
      name: 'secret inspect',
      usage: 'secret inspect NAME|ID',
      summary: 'show what is known of a secret, and which task has which version, never its value',
      positionals: 1,
      ask: (given) => ({ path: 'secret/inspect', body: { secret: given.positionals[0], versions: true } }),
      show: 'json',
      inWords: (secret, { instant, emphasis }) =>
        `${(secret.conditions ?? []).map((one) => `${emphasis('warning', '!')} ${conditionInWords(one, { instant })}\n`).join('')}${facts(
          [
            ['ID', secret.id],
            ['NAME', secret.name],
            ['BYTES', String(secret.sizeBytes)],
            ['VERSION', String(secret.valueVersion)],
            ['ONLY FOR', inWords(secret)],
            [
              'LABELS',
              Object.entries(secret.labels)
                .map((label) => label.join('='))
                .join(', ') || '-',
            ],
            ['CREATED', instant(secret.createdAt)],
            ['CHANGED', instant(secret.updatedAt)],
            ['USED BY', secret.users.join(', ') || '-'],
          ],
        )}\n\n${holdersTable(secret.versions ?? [])}`,
    },
  ),
  command<{ readonly id: string }>({
    name: 'secret rm',
    usage: 'secret rm NAME|ID',
    summary: 'remove a secret that no task uses, and erase its values',
    argument: 'secret',
    show: (removed) => removed.id,
  }),
]
