import type { Writable } from 'node:stream'
import { type ParseArgsConfig, parseArgs } from 'node:util'
import {
  ClusterError,
  errorCodeOf,
  escapeAnswerStrings,
  escapeToOneLine,
  formatStackTrace,
  printAndFlush,
  toPublicError,
  toTerminalSafeJson,
} from '@leastwise/contract'
import {
  callManager,
  listFromManager,
  RefusedError,
  type RemoteManager,
  retryWhileStarting,
  streamFromManager,
} from '@leastwise/operator'
import { overviewCommand } from './commands/overview-command.ts'
import {
  type AnyCommandCall,
  describeUsageProblem,
  type OperatorCommand,
  type ParsedArguments,
} from './flags/command.ts'
import { describeTrailingLineBreak, readStandardInput } from './flags/input/standard-input.ts'
import { readTargetManager, targetManagerOptions } from './flags/target.ts'
import { findMostSimilarName } from './help/similar-name.ts'
import { checkAnswerWords } from './output/answer-words.ts'
import { reportProgress } from './output/progress.ts'
import { createOutputStyle } from './output/style.ts'
import { withTrustCommands } from './trust-hints.ts'
import { onStopSignal } from './when-stopped.ts'

/**
 * The input and output streams of an operator's command. Managers, workers and `restore` use the standard streams of
 * the process instead.
 */
export interface StandardStreams {
  readonly stdin: AsyncIterable<Uint8Array>
  readonly stdout: Writable
  readonly stderr: Writable & { readonly isTTY?: boolean }
}

type ParseArgsOptions = NonNullable<ParseArgsConfig['options']>

const BOOLEAN_FLAG = { type: 'boolean' } as const

/** @param name - The name of the command that the options belong to, as shown in the help. */
function parseCommandArguments(
  name: string,
  args: readonly string[],
  options: ParseArgsOptions,
  takesRest = false,
): ParsedArguments {
  const end = args.indexOf('--')
  const mine = end < 0 ? args : args.slice(0, end)
  const { values, positionals, tokens } = parseArgsOrThrowUsageError(name, mine, options, takesRest && end < 0)
  const seen = new Set<string>()
  for (const token of tokens) {
    if (token.kind !== 'option' || options[token.name]?.multiple === true) continue
    // An option that is given twice is refused, since either value could be the intended one.
    if (seen.has(token.name)) throw new ClusterError('USAGE', `the option --${token.name} is given twice; give it once`)
    seen.add(token.name)
  }
  if (positionals.includes(''))
    throw new ClusterError('USAGE', 'an argument is empty; see whether a variable is not set')
  return { options: values as ParsedArguments['options'], positionals, rest: end < 0 ? [] : args.slice(end + 1) }
}

function parseArgsOrThrowUsageError(
  name: string,
  args: readonly string[],
  options: ParseArgsOptions,
  lacksRest: boolean,
) {
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true, strict: true, tokens: true })
  } catch (error) {
    // Only the option's name is echoed, never a value that was given.
    const option = error instanceof Error ? /'(?:-\w, )?(--?[a-z-]+)/.exec(error.message)?.[1] : undefined
    const given = option ?? 'given'
    const see = `see leastwise help ${name}`
    const word = given.replace(/^-+/, '')
    if (errorCodeOf(error) !== 'ERR_PARSE_ARGS_UNKNOWN_OPTION')
      throw new ClusterError(
        'USAGE',
        `the option ${given} ${options[word]?.type === 'boolean' ? 'takes no' : 'needs a'} value; ${see}`,
      )
    const near = findMostSimilarName(Object.keys(options), () => word)
    const hint = near !== null ? `did you mean --${near}?` : lacksRest ? 'put the command after --' : see
    throw new ClusterError('USAGE', `the option ${given} is unknown here; ${hint}`)
  }
}

/** Returns the arguments before `--`. The arguments after it are the task's command. */
const argumentsBeforeDoubleDash = (args: readonly string[]): readonly string[] => {
  const end = args.indexOf('--')
  return end < 0 ? args : args.slice(0, end)
}

/** Options may also come before the command's name. This function moves such options behind the name. */
function moveOptionsAfterCommand(args: readonly string[]): readonly string[] {
  const own = argumentsBeforeDoubleDash(args)
  let at = 0
  while (own[at]?.startsWith('--') === true && own[at] !== '--help')
    at += targetManagerOptions[own[at]?.slice(2) ?? '']?.type === 'string' ? 2 : 1
  return at >= own.length ? args : [...own.slice(at), ...own.slice(0, at), ...args.slice(own.length)]
}

async function runOperatorCommand(
  command: OperatorCommand,
  args: readonly string[],
  streams: StandardStreams,
): Promise<number> {
  const options = { ...command.options, ...targetManagerOptions, json: BOOLEAN_FLAG, postgres: BOOLEAN_FLAG } as const
  const given = parseCommandArguments(command.name, args, options, command.takesRest)
  const words = given.positionals
  const hasRightCount =
    words.length === command.positionals || (words.length === 0 && command.hasOptionalArgument === true)
  if (!hasRightCount || (given.rest.length > 0 && command.takesRest !== true)) {
    const isBare = command.takesRest === true && words.length > command.positionals
    const wrong = isBare ? 'put the command after --; ' : describeUsageProblem(given, [], command.positionals)
    throw new ClusterError('USAGE', `${wrong}usage: leastwise ${command.usage}`)
  }
  await using visitor =
    given.options['postgres'] === true
      ? await (await import('./temporary-replica.ts')).startTemporaryReplica(given)
      : null
  const meant = async (): Promise<string | RemoteManager> => visitor?.directory ?? (await readTargetManager(given))
  const target = command.isLocal === true ? '' : await meant()
  const readInput = async (maxBytes: number): Promise<Uint8Array> => {
    const input = await readStandardInput(maxBytes, streams.stdin)
    // A script may have a reason for a line break at the end.
    const isTypedValue = command.readsValue === true && streams.stderr.isTTY === true
    const warning = isTypedValue ? describeTrailingLineBreak(input) : null
    if (warning !== null) streams.stderr.write(`leastwise: warning: ${warning}\n`)
    return input
  }
  // A command asks the manager before it reads its input, so a repetition loses no input.
  const prepare = async (): Promise<AnyCommandCall> => await command.ask(given, readInput, target)
  const call = await retryWhileStarting(prepare)
  const isFiltered = 'list' in call && call.filters.length > 0
  let [exitCode, hasBegun] = [0, false]
  const note = (text: string): void => void streams.stderr.write(`leastwise: ${text}\n`)
  const tell = async (answer: never): Promise<void> => {
    const { pem, show, to } = command
    exitCode = command.exitCode?.(answer) ?? 0
    hasBegun = true
    if (given.options['json'] === true) {
      await printAndFlush(toTerminalSafeJson(answer), streams.stdout)
      return
    }
    const notice = command.notice?.(escapeAnswerStrings(answer), given) ?? null
    if (notice !== null) note(notice)
    const style = createOutputStyle(streams.stdout, isFiltered)
    const text = show(escapeAnswerStrings(answer, pem), style)
    const advice = command.advice?.(escapeAnswerStrings(answer), style) ?? null
    if (to !== undefined) await printAndFlush(text, streams[to(answer)], '')
    else await printAndFlush(text, streams.stdout)
    if (advice !== null) streams.stderr.write(`\n${advice}\n`)
  }
  const ask = async (): Promise<void> => {
    if ('parts' in call)
      for await (const part of call.parts(meant, (text) => note(escapeAnswerStrings(text)))) await tell(part as never)
    else if ('inParts' in call) for await (const part of streamFromManager(target, call)) await tell(part as never)
    else if ('list' in call) await tell((await listFromManager(target, call)) as never)
    else {
      const answer = await callManager(target, call)
      checkAnswerWords(answer, words)
      await tell(answer as never)
    }
  }
  const sayUnsure = (code: string | null): void => {
    const unsure = 'list' in call || 'parts' in call ? null : (command.showUnsure?.(call, code, hasBegun) ?? null)
    if (unsure !== null) streams.stderr.write(`${unsure}\n`)
  }
  // If a signal stops the command, the command first prints data that would otherwise be lost. An example is a new
  // unlock key that the manager may already have stored.
  using _stopped = onStopSignal(() => {
    sayUnsure(null)
  })
  const progress = given.options['json'] === true ? undefined : command.progress?.(given)
  using _progress = reportProgress(target, progress, (line) => {
    streams.stderr.write(`leastwise: ${line}\n`)
  })
  try {
    await retryWhileStarting(ask)
  } catch (error) {
    // The next program in the pipeline, such as `head`, has closed the pipe. This is not an error.
    const mayEndEarly = 'inParts' in call || 'onlyReads' in call
    if (mayEndEarly && error instanceof ClusterError && errorCodeOf(error.cause) === 'EPIPE') return exitCode
    sayUnsure(errorCodeOf(error))
    throw error
  }
  return exitCode
}

async function dispatchCommand(typed: readonly string[], streams: StandardStreams): Promise<number> {
  const args = moveOptionsAfterCommand(typed)
  const words = argumentsBeforeDoubleDash(args)
  const isHelp = args[0] === 'help' || words.some((word) => word === '--help' || word === '-h')
  if (isHelp || args.length === 0) {
    // The modules below load lazily, since most commands need none of them.
    const { formatHelp } = await import('./help/help-on.ts')
    await printAndFlush(formatHelp(words), streams.stdout)
    return 0
  }
  if (args[0] === '--version' || args[0] === 'version') {
    const { VERSION } = await import('@leastwise/contract/version')
    await printAndFlush(VERSION, streams.stdout)
    return 0
  }
  const given = (words: number, options: ParseArgsOptions): ParsedArguments =>
    parseCommandArguments(args.slice(0, words).join(' '), args.slice(words), options)
  if (args[0] === 'manager') {
    const { managerOptions, runManager } = await import('./processes/run-manager.ts')
    return await runManager(given(1, managerOptions))
  }
  if (args[0] === 'worker') {
    const { runWorker, workerOptions } = await import('./processes/run-worker.ts')
    return await runWorker(given(1, workerOptions))
  }
  if (args[0] === 'run') {
    const { leaveProcessOneToShell } = await import('./processes/first-process.ts')
    const standIns = await leaveProcessOneToShell()
    const { runOptions, runProgramCommand } = await import('./processes/run-program.ts')
    const parsed = parseCommandArguments('run', args.slice(1), runOptions, true)
    return await runProgramCommand(parsed, standIns)
  }
  if (args[0] === 'restore') {
    const { restoreOptions, runRestore } = await import('./processes/run-restore.ts')
    return await runRestore(given(1, restoreOptions))
  }
  if (args[0] === 'operator' && args[1] === 'request') {
    const { requestIdentity, identityRequestOptions } = await import('./commands/request.ts')
    return await requestIdentity(given(2, identityRequestOptions), streams.stdout)
  }
  if (args[0] === 'proof') {
    const { printProof, proofOptions } = await import('./commands/proof-command.ts')
    return await printProof(given(1, proofOptions), streams)
  }
  if (args[0] === 'console') {
    const { consoleOptions, runConsole } = await import('./processes/run-console.ts')
    return await runConsole(given(1, consoleOptions), streams.stdout)
  }
  if (args[0] === 'trust') {
    const { runTrustCommand } = await import('./commands/trust/trust-commands.ts')
    const count = args[1] === 'reader' ? 3 : 2
    return await runTrustCommand(args.slice(1, count).join(' '), (options) => given(count, options), streams)
  }
  if (args[0] === 'completion') {
    const { printCompletion } = await import('./help/completion.ts')
    return await printCompletion(given(1, {}), streams.stdin, streams.stdout)
  }
  // Health checks run `status` often, so it does not load the other commands.
  const isOverview = args[0] === overviewCommand.name
  const all = isOverview ? [overviewCommand] : (await import('./commands/commands.ts')).OPERATOR_COMMANDS
  const found = all.find(({ name }) => name.split(' ').every((word, at) => args[at] === word))
  if (found === undefined) {
    const { unknownCommandError } = await import('./help/unknown-command.ts')
    const end = words.findIndex((word) => word.startsWith('-'))
    throw unknownCommandError(end < 0 ? words : words.slice(0, end))
  }
  return await runOperatorCommand(found, args.slice(found.name.split(' ').length), streams)
}

/**
 * Returns the code and message to print for an error. Error messages of the library never contain an address. So for
 * `ADDRESS_INVALID`, this function adds the address that the user typed.
 */
async function describeErrorForUser(error: unknown, args: readonly string[]) {
  const face = error instanceof RefusedError ? { code: error.code, message: error.message } : toPublicError(error)
  if (error instanceof Error && error.name === 'TrustError')
    return { ...face, message: withTrustCommands(face.message) }
  if (face.code !== 'ADDRESS_INVALID') return face
  const { findInvalidAddress } = await import('./help/wrong-address.ts')
  const address = findInvalidAddress(argumentsBeforeDoubleDash(args))
  return address === null ? face : { ...face, message: face.message.replace('the address', `the address "${address}"`) }
}

/**
 * Runs a command line.
 *
 * @returns the exit code: 0 for success, 1 for a refusal or failure, 2 for a wrong command line. A command that waits
 * for a task returns the task's exit code.
 */
export async function runCommandLine(args: readonly string[], streams: StandardStreams = process): Promise<number> {
  try {
    return await dispatchCommand(args, streams)
  } catch (error) {
    const face = await describeErrorForUser(error, args)
    if (argumentsBeforeDoubleDash(args).includes('--json'))
      streams.stdout.write(`${toTerminalSafeJson({ error: face })}\n`)
    streams.stderr.write(`leastwise: ${escapeToOneLine(`${face.code}: ${face.message}`)}\n`)
    if (face.code === 'INTERNAL') streams.stderr.write(`${formatStackTrace(error)}\n`)
    return errorCodeOf(error) === 'USAGE' ? 2 : 1
  }
}
