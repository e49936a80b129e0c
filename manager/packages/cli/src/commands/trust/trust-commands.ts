import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Writable } from 'node:stream'
import type { ParseArgsConfig } from 'node:util'
import {
  ClusterError,
  checkJsonText,
  decodeTextFile,
  escapeAnswerStrings,
  printAndFlush,
  toTerminalSafeJson,
  translateFileSystemError,
} from '@leastwise/contract'
import { readLimitedFile } from '@leastwise/contract/read-file'
import { describeUnfitPlace } from '@leastwise/storage/directory/replaced-places.ts'
import { type Policy, TrustError } from '@leastwise/trust'
import { type DraftFacts, openPublisher, type Publisher, type PublisherStatus } from '@leastwise/trust/node'
import { describeUsageProblem, type OutputStyle, type ParsedArguments, readStringOption } from '../../flags/command.ts'
import { readPublisherOptions } from '../../flags/trust/publisher-flags.ts'
import {
  listGivenFlagsOutsideSignature,
  readWorkToSign,
  SEALED_WORK_OPTIONS,
  TASK_RUN_OPTIONS,
} from '../../flags/trust/sign-flags.ts'
import { withTrustDirectory } from '../../flags/trust/trust-directory.ts'
import { trustCommandHelp } from '../../help/trust-help.ts'
import { lockOperatorDirectory } from '../../operator-lock.ts'
import { createOutputStyle } from '../../output/style.ts'
import { formatTable } from '../../output/table.ts'
import { formatSignedWork } from '../../output/work-table.ts'
import { withTrustCommands } from '../../trust-hints.ts'
import { firstKeyFilesOf, initTrustDirectory } from './trust-init.ts'
import { openTrustManager, TRUST_MANAGER_OPTIONS } from './trust-manager.ts'
import { formatZones, restrictRedirectedOutput, ZONE_COMMANDS, type ZoneResult } from './zone-commands.ts'

/** A draft that needs the signatures of other operators; null when everything is published. */
type Waiting = DraftFacts | null

interface TrustCommand {
  readonly options?: NonNullable<ParseArgsConfig['options']>
  /** The minimum and maximum number of arguments after the directory. */
  readonly words: readonly [least: number, most: number]
  readonly takesRest?: boolean
  /** Returns those flags of the command line that have no effect on the published metadata. */
  readonly listUnsigned?: (given: ParsedArguments) => readonly string[]
  readonly act: (publisher: Publisher, words: readonly string[], given: ParsedArguments) => Promise<Waiting>
}

const roleOption = { role: { type: 'string' } } as const

function readPolicyFile(path: string): Policy {
  const name = 'the file of the policy'
  const text = decodeTextFile(readLimitedFile(path, name), name)
  checkJsonText(text, name)
  const policy = JSON.parse(text) as Partial<Policy> | null
  if (typeof policy !== 'object' || !Array.isArray(policy?.rules))
    throw new ClusterError(
      'USAGE',
      'the file of the policy has no list "rules", such as {"rules":[{"signers":["targets"]}]}',
    )
  return policy as Policy
}

const INIT_COMMAND: Partial<Pick<TrustCommand, 'options' | 'words'>> = { options: { zone: { type: 'string' } } }

const TRUST_COMMANDS: Readonly<Record<string, TrustCommand>> = {
  sign: {
    options: { ...roleOption, ...TASK_RUN_OPTIONS, 'registry-auth': { type: 'string' }, ...SEALED_WORK_OPTIONS },
    words: [1, 1],
    takesRest: true,
    listUnsigned: listGivenFlagsOutsideSignature,
    act: async (publisher, [name = ''], given) =>
      await publisher.sign({ [name]: await readWorkToSign(given) }, readStringOption(given, 'role')),
  },
  revoke: {
    options: roleOption,
    words: [1, 1],
    act: async (publisher, [name = ''], given) =>
      await publisher.sign({ [name]: null }, readStringOption(given, 'role')),
  },
  renew: {
    options: { fresh: { type: 'string' }, replace: { type: 'boolean' } },
    words: [0, Infinity],
    act: async (publisher, roles) => {
      const waiting = await publisher.renew(roles)
      if (waiting === null || roles.length > 0) return waiting
      // Such a renewal leaves no draft that others could sign. A timer has to notice that by the exit code.
      throw new TrustError(
        'METADATA_UNSIGNED',
        `nothing was renewed, because the folder keys lacks the key of ${waiting.roles.map(({ role }) => role).join(' and ')}; get it from the operator who has made it`,
      )
    },
  },
  delegate: {
    words: [2, Infinity],
    act: async (publisher, [role = '', ...names]) => await publisher.delegate(role, names),
  },
  policy: { words: [1, 1], act: async (publisher, [file = '']) => await publisher.setPolicy(readPolicyFile(file)) },
  managers: {
    words: [1, Infinity],
    act: async (publisher, managers) => await publisher.setPolicy({ ...(await publisher.policy()), managers }),
  },
  rotate: { words: [1, 1], act: async (publisher, [role = '']) => await publisher.rotate(role) },
}

/** A timer's directory needs only `public` and the timestamp's key. At its first use, it trusts the root in `public`. */
function readRootOfTimer(directory: string): { readonly root?: Uint8Array } {
  const [keys, root] = [join(directory, 'keys'), join(directory, 'public', 'root.json')]
  const isNew = existsSync(keys) && !existsSync(join(keys, 'seen')) && existsSync(root)
  return isNew ? { root: readLimitedFile(root, 'the root of the publication') } : {}
}

const formatMissingSignatures = ({ id, roles }: DraftFacts): string =>
  `draft ${id} waits for signatures: ${roles.map(({ role, missing }) => `${role} ${missing}`).join(', ')}`

const describeKeyFiles = (files: ZoneResult['keyFiles']): readonly string[] =>
  files === undefined
    ? []
    : [
        `move the reader key to the nodes of the zone: ${files.reader}`,
        `move the rescue key to a place offline: ${files.rescue}`,
      ]

const formatWarning = (warning: string): string => `warning: ${warning}`

const formatPublisherStatus = (
  { root, roles, draft, zones, warnings = [] }: PublisherStatus,
  { instant }: OutputStyle,
): string =>
  [
    formatTable(
      ['ROLE', 'VERSION', 'EXPIRES', 'KEYS', 'NEEDED'],
      roles.map(({ role, version, expires, keys, threshold }) => [
        role,
        String(version),
        instant(expires),
        String(keys),
        String(threshold),
      ]),
    ),
    ...(zones === undefined ? [] : ['', formatZones(zones)]),
    `\nSHA-256 of root.json, for --trust-root: ${root}`,
    ...(draft === null ? [] : ['', formatMissingSignatures(draft)]),
    ...warnings.map(formatWarning),
  ].join('\n')

function withCommandsInWarnings(status: PublisherStatus): PublisherStatus {
  return status.warnings === undefined ? status : { ...status, warnings: status.warnings.map(withTrustCommands) }
}

/** The place is checked as the operator has typed it, because an absolute path hides a `~` or a quote at its start. */
function resolvePlace(place: string): string {
  const problem = describeUnfitPlace(place)
  if (problem !== null) throw new ClusterError('DATA_DIRECTORY_MISSING', problem)
  return resolve(place)
}

/**
 * Runs a `trust` command.
 *
 * @param read - Parses the arguments after the command's name.
 */
export async function runTrustCommand(
  name: string,
  read: (options: NonNullable<ParseArgsConfig['options']>) => ParsedArguments,
  { stdout, stderr }: { readonly stdout: Writable; readonly stderr: Writable },
): Promise<number> {
  const help = trustCommandHelp.find((each) => each.name === `trust ${name}`)
  if (help === undefined) throw new ClusterError('USAGE', 'no such command; see leastwise help trust')
  const command = Object.hasOwn(TRUST_COMMANDS, name) ? TRUST_COMMANDS[name] : undefined
  const zoneCommand = Object.hasOwn(ZONE_COMMANDS, name) ? ZONE_COMMANDS[name] : undefined
  const { options = {}, words: [least, most] = [0, 0] } =
    command ?? zoneCommand ?? (name === 'init' ? INIT_COMMAND : {})
  const takesRest = command?.takesRest === true
  const given = read({
    ...options,
    ...(name === 'status' || name === 'ls' ? {} : TRUST_MANAGER_OPTIONS),
    'passphrase-file': { type: 'string' },
    json: { type: 'boolean' },
  })
  const [place, ...words] = withTrustDirectory(given.positionals, [least, most])
  if (place === undefined || words.length < least || words.length > most || (given.rest.length > 0 && !takesRest)) {
    const lacksDashes = takesRest && words.length > most && given.rest.length === 0
    throw new ClusterError(
      'USAGE',
      `${lacksDashes ? 'put the command after --; ' : describeUsageProblem(given, [], least + 1)}usage: leastwise ${help.usage}`,
    )
  }
  const directory = resolvePlace(place)
  const isJson = given.options['json'] === true
  try {
    const warnings = new Set<string>()
    const settings = {
      ...(await readPublisherOptions(directory, given)),
      onWarning: (each: string) => void warnings.add(withTrustCommands(each)),
    }
    if (name === 'status') {
      const status = withCommandsInWarnings(await (await openPublisher(settings)).status())
      await printAndFlush(
        isJson
          ? toTerminalSafeJson(status)
          : formatPublisherStatus(escapeAnswerStrings(status), createOutputStyle(stdout)),
        stdout,
      )
      return 0
    }
    if (name === 'ls') {
      const all = await (await openPublisher(settings)).list()
      await printAndFlush(isJson ? toTerminalSafeJson(all) : formatSignedWork(all, createOutputStyle(stdout)), stdout)
      return 0
    }
    const firstZone = name === 'init' ? readStringOption(given, 'zone') : undefined
    const isTimer = name === 'renew' && words.length === 0
    const replace = name === 'renew' && given.options['replace'] === true
    await using manager = await openTrustManager(given, { warn: settings.onWarning, follow: isTimer, replace })
    const leave = await lockOperatorDirectory(directory)
    let waiting: Waiting = null
    let result: ZoneResult = {}
    let failure: Error | null
    try {
      const publisher =
        name === 'init'
          ? await initTrustDirectory(settings, firstZone)
          : await openPublisher({ ...settings, ...(isTimer ? readRootOfTimer(directory) : {}) })
      if (name !== 'init') await manager.check(publisher)
      if (firstZone !== undefined) {
        const { rescue, reader } = firstKeyFilesOf(firstZone)
        result = { keyFiles: { rescue: join(place, rescue), reader: join(place, reader) } }
      } else if (zoneCommand !== undefined) {
        result = await zoneCommand.act(publisher, words, given)
        waiting = (await publisher.status()).draft
      } else if (command !== undefined) waiting = await command.act(publisher, words, given)
      failure = await manager.upload(publisher)
    } finally {
      leave()
    }
    const unsigned = command?.listUnsigned?.(given) ?? []
    if (unsigned.length > 0 && !isJson)
      await printAndFlush(`not signed, since managers decide that: ${unsigned.join(', ')}`, stdout)
    const notes = { ...(unsigned.length > 0 && { unsigned }), ...(warnings.size > 0 && { warnings: [...warnings] }) }
    const outcome =
      waiting === null ? `published in ${escapeAnswerStrings(`${place}/public`)}` : formatMissingSignatures(waiting)
    const { readerKey, next, keyFiles } = result
    const nextStep = next === undefined ? [] : [`new tasks wait for the new files; run: leastwise ${next}`]
    const lines = [
      outcome,
      ...describeKeyFiles(escapeAnswerStrings(keyFiles)),
      ...nextStep,
      ...escapeAnswerStrings([...warnings]).map(formatWarning),
    ].join('\n')
    if (readerKey !== undefined) restrictRedirectedOutput(stdout)
    if (failure !== null && (readerKey ?? keyFiles) === undefined) throw failure
    if (isJson) await printAndFlush(toTerminalSafeJson({ draft: waiting, ...result, ...notes }), stdout)
    else await printAndFlush(readerKey?.trimEnd() ?? lines, stdout)
    if (readerKey !== undefined && !isJson) await printAndFlush(lines, stderr)
    // New keys are printed or named in any case, because the operator has to take care of them.
    if (failure !== null) throw failure
    return 0
  } catch (error) {
    throw translateFileSystemError(error, directory)
  }
}
