import type { NodeSettings } from '@leastwise/agent'
import {
  asError,
  ClusterError,
  errorCodeOf,
  escapeToOneLine,
  type NodeAnnouncement,
  runTask,
  toPublicError,
} from '@leastwise/contract'
import { runProgram, type SignalStandIns } from '@leastwise/runner/run-program'
import { describeUsageProblem, type ParsedArguments, readStringOption } from '../flags/command.ts'
import { readFields } from '../flags/field-flags.ts'
import { toParserOptions } from '../flags/flag-table.ts'
import { readJoinSettings } from '../flags/joining/join-flags.ts'
import { runFlags } from '../flags/run-flags.ts'
import { completeTaskInputFromFlags } from '../flags/work-flags.ts'
import { formatEventLine } from '../output/event-lines.ts'
import { createRepetitionCheck } from '../output/repeated-failures.ts'

export const runOptions = toParserOptions(runFlags)

/** The exit codes for failures that are not the program's. `env` and `docker run` have the same. */
const [FAILED, NOT_EXECUTABLE, NOT_FOUND] = [125, 126, 127]

const isProblem = (event: NodeAnnouncement): boolean =>
  event.event === 'clock-skew'
    ? event.skewed
    : 'code' in event || ['identity-lost', 'secret-refused', 'signal-unhandled'].includes(event.event)

/** Returns what is wrong with the combination of the flags, or null. */
function findUsageProblem(given: ParsedArguments): string | null {
  const has = (flag: string): boolean => given.options[flag] !== undefined
  const [forProgram, forService] = [
    ['env', 'secret-signal'].find(has),
    ['certificate', 'jwt', ...(has('bundle') ? [] : ['identity-uid'])].find(has),
  ]
  if (given.positionals.length > 0) return 'put the program after --; '
  if (given.rest[0] === '' || Object.values(given.options).includes('')) return 'an argument is empty; '
  if (!has('data') || !has('join')) return describeUsageProblem(given, ['data', 'join'])
  if (given.rest.length === 0 && !has('secrets')) return 'give a program, or --secrets DIR to keep only the files; '
  if (given.rest.length === 0 && forProgram !== undefined) return `--${forProgram} needs a program; `
  if (has('trust-source') && !has('reader-key-file')) return '--trust-source needs --reader-key-file; '
  return forService !== undefined && !has('service') ? `--${forService} needs --service; ` : null
}

/** The code for sealed secrets is loaded only with a reader key. */
async function readSealingFlags(
  given: ParsedArguments,
): Promise<Pick<NodeSettings, 'readerKey' | 'trust' | 'trustSource' | 'openTrustSource'>> {
  if (given.options['reader-key-file'] === undefined) return {}
  const reader = await (await import('../flags/worker/reader-key-flag.ts')).readReaderKeyFlag(given, [])
  const { locateTrustSource, openMetadataSource, readTrustFlags } = await import('../flags/trust/trust-flags.ts')
  const trust = readTrustFlags(given, new AbortController().signal, { hasManagers: true, keyRoot: reader?.root })
  if (reader === null || trust === null) return {}
  const place = readStringOption(given, 'trust-source')
  return {
    readerKey: reader.readerKey,
    trust,
    openTrustSource: openMetadataSource,
    ...(place === undefined ? {} : { trustSource: locateTrustSource(place) }),
  }
}

/** Runs `leastwise run`. Standard output belongs to the program, so problems go to standard error. */
export async function runProgramCommand(given: ParsedArguments, standIns: SignalStandIns): Promise<number> {
  const problem = findUsageProblem(given)
  if (problem !== null)
    throw new ClusterError(
      'USAGE',
      `${problem}usage: leastwise run --data DIR --join HOST:PORT [OPTION ...] -- PROGRAM [ARGUMENT ...]`,
    )
  const print = (line: string): void => void process.stderr.write(`leastwise: ${line}\n`)
  const printError = (error: unknown): void => {
    const { code, message } = toPublicError(error)
    print(escapeToOneLine(`${code}: ${message}`))
  }
  const [data = '', address = '', service, directory, bundle] = ['data', 'join', 'service', 'secrets', 'bundle'].map(
    (flag) => readStringOption(given, flag),
  )
  try {
    const work = await completeTaskInputFromFlags(readFields(runTask, given), given)
    const isRepeated = createRepetitionCheck()
    const settings = {
      ...readJoinSettings(runFlags, given, { directory: data, managers: [address] }),
      ...(await readSealingFlags(given)),
      leaves: () => given.options['leave-on-stop'] === true,
      announce: (event: NodeAnnouncement) => {
        const { taskId: _, ...facts } = { taskId: '', ...event }
        if (!isRepeated(event) && isProblem(event)) print(formatEventLine({ at: Date.now(), ...facts }))
      },
    }
    const isSealed = settings.readerKey !== undefined
    const reporter = { warn: (message: string) => print(`warning: ${message}`), onLateError: printError }
    return await runProgram({ ...work, service, directory, bundle, isSealed, standIns }, settings, reporter)
  } catch (error) {
    const { code } = toPublicError(error)
    if (code === 'USAGE' || code === 'INTERNAL') throw error
    printError(error)
    if (code !== 'PROGRAM_NOT_STARTED') return FAILED
    return errorCodeOf(asError(error).cause) === 'ENOENT' ? NOT_FOUND : NOT_EXECUTABLE
  }
}
