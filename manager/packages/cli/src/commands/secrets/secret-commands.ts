import {
  ClusterError,
  createSecret,
  grantSecret,
  importSecrets,
  inspectSecret,
  listSecrets,
  MAX_ENV_FILE_BYTES,
  readSecretVersions,
  removeSecret,
  retireSecretVersion,
  revokeSecret,
  rollBackSecret,
  type SecretAnswer,
  type SecretImport,
  updateSecret,
  type VersionHolders,
} from '@leastwise/contract'
import type { Reach } from '@leastwise/secrets/catalogue/reach.ts'
import { type OperatorCommand, type ParsedArguments, readListOption } from '../../flags/command.ts'
import { describeHealthCondition } from '../../output/condition-in-words.ts'
import { formatFieldList, formatTable } from '../../output/table.ts'
import { readPlainInput } from '../../plain-value.ts'
import { buildRequest, defineCommand } from '../define-command.ts'
import { formatWarnings, isSealedChange, loadSealing, SEALING_FLAGS } from './seal-command.ts'

/** One byte more than the largest secret. A value that is too large then reaches the manager, which refuses it. */
const MAX_SECRET_STDIN_BYTES = 512_000

/** Describes which tasks may get a secret. */
const formatSecretRestrictions = ({ zones, services }: Reach): string =>
  [zones && `zone ${zones.join(', ')}`, services && `service ${services.join(', ')}`].filter(Boolean).join('; ') || '-'

const formatSecretVersion = ({ id, name, valueVersion }: SecretAnswer): string =>
  `${id}  ${name}  version ${valueVersion}`

/** A sealed secret has only one former value, so a repeated rollback brings the replaced value back. */
function formatRollbackNotice(secret: SecretAnswer): string | null {
  if (secret.sealed !== true) return formatWarnings(secret)
  const value = secret.from === undefined ? 'its former value' : `the value of version ${secret.from}`
  const notice = `${secret.name} has ${value} again. A further rollback would undo this one`
  return [notice, formatWarnings(secret) ?? []].flat().join('; ')
}

const isSealed = ({ sealed }: SecretAnswer): boolean => sealed === true

const MAX_LISTED_HOLDER_IDS = 3

function readGrantFlags(given: ParsedArguments): Pick<SecretImport, 'grant'> {
  const [grant, second] = [
    ...readListOption(given, 'grant-zone').map((zone) => ({ zone })),
    ...readListOption(given, 'grant-node').map((nodeId) => ({ nodeId })),
  ]
  if (second !== undefined) throw new ClusterError('USAGE', 'an import grants to one zone or one node; name only one')
  return grant === undefined ? {} : { grant }
}

const formatGrantees = ({ grants = [] }: SecretAnswer): string =>
  grants.map(({ zone, nodeId }) => (zone === undefined ? `node ${nodeId}` : `zone ${zone}`)).join(', ')

const formatGrants = (secret: SecretAnswer): string =>
  `${secret.id}  ${secret.name}  granted to ${formatGrantees(secret) || 'no node'}`

/** Formats a table of the tasks that hold each version of a secret. */
const formatHoldersTable = (versions: readonly VersionHolders[]): string =>
  formatTable(
    ['VERSION', 'STATE', 'TASKS', 'HAVE IT', 'TOOK IT UP', 'HELD BY'],
    versions.map(({ valueVersion, state, granted, held, taken }) => [
      String(valueVersion),
      state,
      ...[granted, held, taken].map(({ length }) => String(length)),
      `${held.slice(0, MAX_LISTED_HOLDER_IDS).join(', ') || '-'}${held.length > MAX_LISTED_HOLDER_IDS ? ', ...' : ''}`,
    ]),
  )

export const secretCommands: readonly OperatorCommand[] = [
  defineCommand(createSecret, {
    name: 'secret create',
    usage:
      'secret create NAME [--label KEY=VALUE ...] [--zone ZONE ...] [--service SERVICE ...] [--replace] [--from SOURCE:PATH | < VALUE]',
    summary: 'store a secret; its value is standard input, byte for byte',
    readsValue: true,
    ask: async (input, { manager, readInput }) => {
      const read = async () => (input.from === undefined ? await readInput(MAX_SECRET_STDIN_BYTES) : new Uint8Array())
      return buildRequest(createSecret, { ...input, value: await readPlainInput(manager, input, read) })
    },
    show: (secret) => `${secret.id}  ${secret.name}  ${secret.sizeBytes} bytes`,
    notice: (secret) =>
      secret.keptLimits === true
        ? `the secret stays limited to ${formatSecretRestrictions(secret)}; to lift a limit, remove the secret and create it`
        : null,
  }),
  defineCommand(updateSecret, {
    name: 'secret update',
    usage: 'secret update NAME|ID [--keep N] [--expires-in 30d] < VALUE',
    summary: 'change the value of a secret while tasks use it; the new one is standard input, byte for byte',
    readsValue: true,
    ask: async (input, { manager, readInput }) => {
      const value = await readPlainInput(manager, input, async () => await readInput(MAX_SECRET_STDIN_BYTES))
      return buildRequest(updateSecret, { ...input, value })
    },
    show: formatSecretVersion,
  }),
  defineCommand(importSecrets, {
    name: 'secret import',
    usage:
      'secret import FILE [--prefix TEXT] [--grant-zone ZONE|--grant-node ID] [--skip-empty] [--seal] [--trust DIR] [--zone ZONE ...] [--service SERVICE ...]',
    summary: 'create or update a secret for each variable of an .env file, all or none; - is standard input',
    positionals: 1,
    flags: [
      ['--seal', 'seal the values for one zone; --trust does so, too. After an interruption, retry the command'],
      ...SEALING_FLAGS.filter(([flag]) => !flag.startsWith('--zone')),
    ],
    ask: async (input, { given, manager, readInput }) => {
      const [file = ''] = given.positionals
      const { readLimitedFile } = await import('@leastwise/contract/read-file')
      const grant = readGrantFlags(given)
      const read = async (): Promise<Uint8Array> =>
        file === '-' ? await readInput(MAX_ENV_FILE_BYTES) : readLimitedFile(file, 'the .env file', MAX_ENV_FILE_BYTES)
      if (['seal', 'trust', 'passphrase-file'].some((flag) => given.options[flag] !== undefined))
        return {
          parts: async function* () {
            yield await (await loadSealing(given, manager)).import({ ...input, ...grant }, read)
          },
        }
      return buildRequest(importSecrets, { ...input, ...grant, content: await readPlainInput(manager, input, read) })
    },
    notice: formatWarnings,
    show: (imported, { list }) =>
      list(
        ['NAME', 'RESULT'],
        (['created', 'updated', 'unchanged', 'skipped'] as const).flatMap((result) =>
          (imported[result] ?? []).map((name) => [name, result]),
        ),
        'The file has no variables.',
      ),
  }),
  defineCommand(grantSecret, {
    name: 'secret grant',
    usage: 'secret grant NAME|ID --zone ZONE|--node ID',
    summary: 'let the program of a node read a secret, without a task',
    show: formatGrants,
  }),
  defineCommand(revokeSecret, {
    name: 'secret revoke',
    usage: 'secret revoke NAME|ID [--zone ZONE|--node ID]',
    summary: 'revoke one grant of a secret, or all of them; the nodes wipe its value',
    show: formatGrants,
    notice: ({ nothingRevoked }) =>
      nothingRevoked === true ? 'nothing was revoked, because the secret has no such grant' : null,
  }),
  defineCommand(rollBackSecret, {
    name: 'secret rollback',
    summary: 'give tasks the former value of a secret again, or that of another version; it becomes a new version',
    flags: SEALING_FLAGS,
    ask: async (input, { given }) => {
      if (!(await isSealedChange(given, input.secret))) return buildRequest(rollBackSecret, input)
      if (input.to !== undefined)
        throw new ClusterError('USAGE', 'a sealed secret has only one former value; leave --to out')
      return {
        parts: async function* (target) {
          yield await (await loadSealing(given, await target())).rollBack(input.secret)
        },
      }
    },
    notice: formatRollbackNotice,
    show: formatSecretVersion,
  }),
  defineCommand(retireSecretVersion, {
    name: 'secret retire',
    summary: 'erase the value of a former version permanently',
    show: formatSecretVersion,
  }),
  defineCommand(readSecretVersions, {
    name: 'secret versions',
    summary: 'list the versions of a secret, the newest first, never their values',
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
  defineCommand(listSecrets, {
    name: 'secret ls',
    summary: 'list secrets, never their values',
    show: (secrets, { instant, list }) => {
      const hasSealed = secrets.some(isSealed)
      return list(
        ['ID', 'NAME', 'BYTES', 'CREATED', 'USED BY', 'ONLY FOR', ...(hasSealed ? ['SEALED'] : [])],
        secrets.map((secret) => [
          secret.id,
          secret.name,
          String(secret.sizeBytes),
          instant(secret.createdAt),
          `${secret.users.length}${secret.grants === undefined ? '' : `, ${secret.grants.length} grant(s)`}`,
          formatSecretRestrictions(secret),
          ...(hasSealed ? [isSealed(secret) ? 'yes' : 'no'] : []),
        ]),
        'There are no secrets. To keep one: leastwise secret create NAME < FILE',
      )
    },
  }),
  defineCommand(inspectSecret, {
    name: 'secret inspect',
    summary: 'show what is known of a secret, and which task has which version, never its value',
    ask: ({ secret }) => buildRequest(inspectSecret, { secret, versions: true }),
    show: (secret, { instant, emphasis }) =>
      `${(secret.conditions ?? []).map((one) => `${emphasis('warning', '!')} ${describeHealthCondition(one, { instant })}\n`).join('')}${formatFieldList(
        [
          ['ID', secret.id],
          ['NAME', secret.name],
          ['BYTES', String(secret.sizeBytes)],
          ['VERSION', String(secret.valueVersion)],
          ...(isSealed(secret) ? [['SEALED', 'yes, managers cannot read it'] as const] : []),
          ['ONLY FOR', formatSecretRestrictions(secret)],
          [
            'LABELS',
            Object.entries(secret.labels)
              .map((label) => label.join('='))
              .join(', ') || '-',
          ],
          ['CREATED', instant(secret.createdAt)],
          ['CHANGED', instant(secret.updatedAt)],
          ['USED BY', secret.users.join(', ') || '-'],
          ...(secret.grants === undefined ? [] : [['GRANTS', formatGrantees(secret)] as const]),
        ],
      )}\n\n${formatHoldersTable(secret.versions ?? [])}`,
  }),
  defineCommand(removeSecret, {
    name: 'secret rm',
    summary: 'remove a secret that no task uses, and erase its values',
    show: (removed) => removed.id,
  }),
]
