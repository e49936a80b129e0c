import type { Writable } from 'node:stream'
import { type ParseArgsConfig, parseArgs } from 'node:util'
import { ClusterError, codeOf, toPublicError } from '../errors.ts'
import { callManager, followManager, listFromManager, onceStarted, RefusedError } from '../operator/client.ts'
import type { RemoteManager } from '../operator/remote-manager.ts'
import { json, onOneLine, print, readable, traceOf } from '../system/print.ts'
import { setStrictFileRules } from '../system/volumes/file-rules.ts'
import { operatorCommands } from './commands/commands.ts'
import { type Given, misfit, type OperatorCommand } from './flags/command.ts'
import { readStandardInput } from './flags/standard-input.ts'
import { targetOf, targetOptions } from './flags/target.ts'
import { nearest } from './help/nearest.ts'
import { styleOf } from './output/style.ts'
import { type CommandName, PROFILES, type Profile } from './profile.ts'
import { whenStopped } from './when-stopped.ts'

/** The streams of an operator's command. Managers, workers and `restore` use the streams of their process. */
export interface StandardStreams {
  readonly stdin: AsyncIterable<Uint8Array>
  readonly stdout: Writable
  readonly stderr: Writable
}

type Options = NonNullable<ParseArgsConfig['options']>

const FLAG = { type: 'boolean' } as const

/** @param name - The name of the command that the options belong to, as shown in the help. */
function readOptions(
  profile: Profile,
  name: string,
  args: readonly string[],
  options: Options,
  takesRest = false,
): Given {
  const end = args.indexOf('--')
  const mine = end < 0 ? args : args.slice(0, end)
  const { values, positionals, tokens } = parse(profile, name, mine, options, takesRest && end < 0)
  const seen = new Set<string>()
  for (const token of tokens) {
    if (token.kind !== 'option' || options[token.name]?.multiple === true) continue
    // An option that is given twice is refused, since either value could be the intended one.
    if (seen.has(token.name)) throw new ClusterError('USAGE', `the option --${token.name} is given twice; give it once`)
    seen.add(token.name)
  }
  if (positionals.includes(''))
    throw new ClusterError('USAGE', 'an argument is empty; see whether a variable is not set')
  return { options: values as Given['options'], positionals, rest: end < 0 ? [] : args.slice(end + 1) }
}

/**
 * Adds a warning for key files that every user can read. `leastwise-orchestrator` does not refuse them, because the
 * first release accepted any file mode.
 */
function withWarnings(given: Given, profile: Profile, stderr: Writable): Given {
  if (profile.refusesOpenKeyFiles) return given
  const warnOfOpenFile = (message: string): void => {
    stderr.write(`${profile.command}: warning: ${message}\n`)
  }
  return { ...given, warnOfOpenFile }
}

function parse(profile: Profile, name: string, args: readonly string[], options: Options, lacksRest: boolean) {
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true, strict: true, tokens: true })
  } catch (error) {
    // Only the option's name is echoed, never a value that was given.
    const option = error instanceof Error ? /'(?:-\w, )?(--?[a-z-]+)/.exec(error.message)?.[1] : undefined
    const given = option ?? 'given'
    const see = `see ${profile.command} help${profile.hasFullHelp ? ` ${name}` : ''}`
    const word = given.replace(/^-+/, '')
    if (codeOf(error) !== 'ERR_PARSE_ARGS_UNKNOWN_OPTION')
      throw new ClusterError(
        'USAGE',
        `the option ${given} ${options[word]?.type === 'boolean' ? 'takes no' : 'needs a'} value; ${see}`,
      )
    const near = nearest(Object.keys(options), () => word)
    const hint = near !== null ? `did you mean --${near}?` : lacksRest ? 'put the command after --' : see
    throw new ClusterError('USAGE', `the option ${given} is unknown here; ${hint}`)
  }
}

/** Returns the arguments before `--`. The arguments after it are the task's command. */
const ownWords = (args: readonly string[]): readonly string[] => {
  const end = args.indexOf('--')
  return end < 0 ? args : args.slice(0, end)
}

/** Options may also come before the command. This moves them after the command's words. */
function commandFirst(args: readonly string[]): readonly string[] {
  const own = ownWords(args)
  let at = 0
  while (own[at]?.startsWith('--') === true && own[at] !== '--help')
    at += Object.keys(targetOptions).some((name) => own[at] === `--${name}`) ? 2 : 1
  return at >= own.length ? args : [...own.slice(at), ...own.slice(0, at), ...args.slice(own.length)]
}

async function runOperator(
  profile: Profile,
  command: OperatorCommand,
  args: readonly string[],
  streams: StandardStreams,
): Promise<number> {
  const options = { ...command.options, ...targetOptions, json: FLAG, postgres: FLAG } as const
  const given = withWarnings(
    readOptions(profile, command.name, args, options, command.takesRest),
    profile,
    streams.stderr,
  )
  const words = given.positionals
  if (words.length !== command.positionals || (given.rest.length > 0 && command.takesRest !== true)) {
    const isBare = command.takesRest === true && words.length > command.positionals
    const wrong = isBare ? 'put the command after --; ' : misfit(given, [], command.positionals)
    throw new ClusterError('USAGE', `${wrong}usage: ${profile.command} ${command.usage}`)
  }
  await using visitor =
    given.options['postgres'] === true ? await (await import('./visit-database.ts')).visitDatabase(given) : null
  const meant = async (): Promise<string | RemoteManager> => visitor?.directory ?? (await targetOf(given))
  const target = command.isLocal === true ? '' : await meant()
  const call = await command.ask(given, async (maxBytes) => await readStandardInput(maxBytes, streams.stdin), profile)
  const isFiltered = 'list' in call && call.filters.length > 0
  let [exitCode, hasBegun] = [0, false]
  const tell = async (answer: never): Promise<void> => {
    if (command.isPrinted?.(answer, profile) === false) return
    const { pem, to } = command
    const show = profile.isForScripts ? command.show : (command.inWords ?? command.show)
    exitCode = command.exitCode?.(answer) ?? 0
    hasBegun = true
    if (given.options['json'] === true) {
      await print(json(answer), streams.stdout)
      return
    }
    const notice = command.notice?.(readable(answer), profile) ?? null
    if (notice !== null) streams.stderr.write(`${profile.command}: ${notice}\n`)
    const text =
      show === 'json' ? json(answer, 2) : show(readable(answer, pem), styleOf(profile, streams.stdout, isFiltered))
    if (to === undefined) await print(text, streams.stdout)
    else await print(text, streams[to(answer)], '')
  }
  const ask = async (): Promise<void> => {
    if ('parts' in call) for await (const part of call.parts(meant)) await tell(part as never)
    else if ('inParts' in call) for await (const part of followManager(target, call)) await tell(part as never)
    else await tell(('list' in call ? await listFromManager(target, call) : await callManager(target, call)) as never)
  }
  const sayUnsure = (code: string | null): void => {
    const unsure = 'list' in call || 'parts' in call ? null : (command.showUnsure?.(call, code, hasBegun) ?? null)
    if (unsure !== null) streams.stderr.write(`${unsure}\n`)
  }
  // If a signal stops the command, it first prints data that would otherwise be lost, such as a new unlock key that the
  // manager may have stored.
  using _stopped = whenStopped(() => {
    sayUnsure(null)
  })
  try {
    await (profile.waitsForStart ? onceStarted(ask) : ask())
  } catch (error) {
    // A reader such as `head` has closed the pipe, which is not an error.
    if ('inParts' in call && error instanceof ClusterError && codeOf(error.cause) === 'EPIPE') return exitCode
    sayUnsure(codeOf(error))
    throw error
  }
  return exitCode
}

async function dispatch(profile: Profile, typed: readonly string[], streams: StandardStreams): Promise<number> {
  const args = profile.takesOptionsFirst ? commandFirst(typed) : typed
  const words = ownWords(args)
  const isHelp = args[0] === 'help' || words.some((word) => word === '--help' || word === '-h')
  if (isHelp || (profile.hasFullHelp && args.length === 0)) {
    // The modules below load lazily, since most commands need none of them.
    const { helpOn } = await import('./help/help-on.ts')
    await print(helpOn(profile, words), streams.stdout)
    return 0
  }
  if (profile.hasFullHelp && (args[0] === '--version' || args[0] === 'version')) {
    const { VERSION } = await import('../system/version.ts')
    await print(VERSION, streams.stdout)
    return 0
  }
  const given = (words: number, options: Options): Given =>
    readOptions(profile, args.slice(0, words).join(' '), args.slice(words), options)
  if (args[0] === 'manager') {
    const { managerOptions, runManager } = await import('./commands/run-manager.ts')
    return await runManager(withWarnings(given(1, managerOptions), profile, streams.stderr), profile)
  }
  if (args[0] === 'worker') {
    const { runWorker, workerOptions } = await import('./commands/run-worker.ts')
    return await runWorker(given(1, workerOptions), profile)
  }
  if (args[0] === 'restore') {
    const { restoreOptions, runRestore } = await import('./commands/run-restore.ts')
    return await runRestore(withWarnings(given(1, restoreOptions), profile, streams.stderr), profile)
  }
  if (args[0] === 'operator' && args[1] === 'request') {
    const { requestIdentity, requestOptions } = await import('./commands/request.ts')
    return await requestIdentity(given(2, requestOptions), profile.command, streams.stdout)
  }
  if (args[0] === 'trust') {
    const { runTrust } = await import('./commands/trust-commands.ts')
    return await runTrust(args[1], (options) => given(2, options), profile, streams.stdout)
  }
  const all = operatorCommands(profile)
  const found = all.find(({ name }) => name.split(' ').every((word, at) => args[at] === word))
  if (found === undefined) {
    const { unknownCommand } = await import('./help/unknown-command.ts')
    const end = words.findIndex((word) => word.startsWith('-'))
    throw unknownCommand(profile, end < 0 ? words : words.slice(0, end))
  }
  return await runOperator(profile, found, args.slice(found.name.split(' ').length), streams)
}

/**
 * Returns the code and message to print for an error. The library never repeats an address in an error, so the command
 * adds the address that the user typed.
 */
async function faceOf(error: unknown, profile: Profile, args: readonly string[]) {
  const face = error instanceof RefusedError ? { code: error.code, message: error.message } : toPublicError(error)
  if (face.code !== 'ADDRESS_INVALID' || !profile.givesHints) return face
  const { wrongAddressIn } = await import('./help/wrong-address.ts')
  const address = wrongAddressIn(ownWords(args))
  return address === null ? face : { ...face, message: face.message.replace('the address', `the address "${address}"`) }
}

/**
 * Runs a command line.
 *
 * @param command - The name under which the program was called.
 * @returns the exit code: 0 for success, 1 for a refusal or failure, 2 for a wrong command line. A command that waits
 * for a task returns the task's exit code.
 */
export async function run(
  command: CommandName,
  args: readonly string[],
  streams: StandardStreams = process,
): Promise<number> {
  const profile = PROFILES[command]
  const restoreFileRules = setStrictFileRules(profile.hasStrictFileRules)
  try {
    return await dispatch(profile, args, streams)
  } catch (error) {
    const face = await faceOf(error, profile, args)
    if (ownWords(args).includes('--json')) streams.stdout.write(`${json({ error: face })}\n`)
    streams.stderr.write(`${command}: ${onOneLine(`${face.code}: ${face.message}`)}\n`)
    if (face.code === 'INTERNAL') streams.stderr.write(`${traceOf(error)}\n`)
    return codeOf(error) === 'USAGE' ? 2 : 1
  } finally {
    restoreFileRules()
  }
}
